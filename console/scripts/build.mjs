// Bundles the console into dist/.
//
// The result is index.html, licenses.txt and assets/, in which every file has a hash of its content in its name.
// Beside each file is a copy in gzip.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';

const root = resolve(import.meta.dirname, '..');
const out = join(root, 'dist');

const { metafile, outputFiles } = await build({
  absWorkingDir: root,
  entryPoints: ['src/main.tsx', 'src/icon.svg'],
  outdir: join(out, 'assets'),
  entryNames: '[name]-[hash]',
  chunkNames: 'chunk-[hash]',
  loader: { '.svg': 'copy' },
  bundle: true,
  splitting: true,
  minify: true,
  format: 'esm',
  target: ['chrome116', 'firefox124', 'safari17.4'],
  legalComments: 'none',
  metafile: true,
  write: false,
});

const outputs = Object.entries(metafile.outputs);
const [script, main] = outputs.find(([, output]) => output.entryPoint === 'src/main.tsx');
const [icon] = outputs.find(([path]) => path.endsWith('.svg'));
const url = (path) => `/ui/assets/${basename(path)}`;

const preloads = main.imports.filter(({ kind }) => kind === 'import-statement');
const head = [
  `<link rel="icon" href="${url(icon)}">`,
  `<link rel="stylesheet" href="${url(main.cssBundle)}">`,
  `<script type="module" src="${url(script)}"></script>`,
  ...preloads.map(({ path }) => `<link rel="modulepreload" href="${url(path)}">`),
];

/** The licence of every package that has code in the bundle. */
function licenses() {
  const inputs = outputs.flatMap(([, output]) => Object.keys(output.inputs));
  const packages = new Set(inputs.flatMap((path) => path.match(/.*node_modules\/(@[^/]+\/)?[^/]+/)?.[0] ?? []));
  const notices = [...packages].sort().map((path) => {
    const read = (file) => readFileSync(join(root, path, file), 'utf8').trim();
    const { name, version, license } = JSON.parse(read('package.json'));
    const file = readdirSync(join(root, path)).find((file) => /^(un)?licen[cs]e/i.test(file));
    if (!file && license !== 'Unlicense') throw new Error(`${name} has no licence file to ship with the console`);
    return `${name} ${version} (${license})\n\n${file ? read(file) : 'In the public domain.'}\n`;
  });
  return ["Quorate's web console includes the following software.\n", ...notices].join(`\n${'-'.repeat(80)}\n\n`);
}

function write(path, contents) {
  writeFileSync(path, contents);
  writeFileSync(`${path}.gz`, gzipSync(contents, { level: 9 }));
}

rmSync(out, { recursive: true, force: true });
mkdirSync(join(out, 'assets'), { recursive: true });
for (const { path, contents } of outputFiles) {
  // The main style sheet includes those of the lazy chunks.
  if (!path.endsWith('.css') || basename(path) === basename(main.cssBundle)) write(path, contents);
}
write(join(out, 'licenses.txt'), licenses());
const page = readFileSync(join(root, 'src/index.html'), 'utf8');
write(join(out, 'index.html'), page.replace('<!-- assets -->', head.join('\n    ')));
