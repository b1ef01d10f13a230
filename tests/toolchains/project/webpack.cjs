// Bundles bundled.mjs, with the settings in the first argument.
const { runInThisContext } = require('node:vm');

const settings = runInThisContext(`({ ${process.argv[2]} })`);
const output = { path: __dirname, filename: 'bundle.cjs' };
require('webpack')(
  { mode: 'production', target: 'node', entry: './bundled.mjs', output, ...settings },
  (error, stats) => {
    if (error || stats.hasErrors()) throw error ?? new Error(stats.toString());
  },
);
