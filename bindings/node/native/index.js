'use strict';
// Loads the native addon: the file for this platform in this folder.

const { platformName } = require('./platform.js');

const BUNDLED =
  'quorate has a native addon and cannot be bundled. Keep it in node_modules and add one setting: ' +
  "esbuild: --external:quorate; webpack: externals: [/^quorate($|\\/)/], externalsType: 'commonjs'; " +
  "Next.js: serverExternalPackages: ['quorate']";

function load() {
  const name = platformName();
  let reason;
  try {
    // In an ES module bundle, even this fails.
    const path = require('node:path');
    // File tracers, as for Next.js's standalone output, copy the files that this expression can name.
    const addon = path.join(__dirname, `quorate.${name}.node`);
    return require(/* turbopackIgnore: true */ addon);
  } catch (error) {
    reason = error;
  }
  // A bundler's stand-in for `module` has no file.
  if (!module.filename) throw new Error(BUNDLED, { cause: reason });
  throw new Error(
    `quorate: no native addon for ${name} could be loaded. Install a package that was built for this platform, ` +
      'or build it with `npm run build` in bindings/node, which needs cargo',
    { cause: reason },
  );
}

module.exports = load();
