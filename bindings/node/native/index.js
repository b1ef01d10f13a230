'use strict';
// Loads the native addon: the one built in this folder, or that of the platform's package.

const { platformName } = require('./platform.js');

const BUNDLED =
  'quorate has a native addon and cannot be bundled. Keep it in node_modules and add one setting: ' +
  "esbuild: --external:quorate; webpack: externals: [/^quorate($|\\/)/], externalsType: 'commonjs'; " +
  "Next.js: serverExternalPackages: ['quorate']";

function load() {
  const name = platformName();
  let reason;
  try {
    // In an ES module bundle, even these fail.
    const { existsSync } = require('node:fs');
    const path = require('node:path');
    // File tracers, as for Next.js's standalone output, copy the files that these expressions can name.
    const built = path.join(__dirname, `quorate.${name}.node`);
    const packaged = path.join(__dirname, `../node_modules/@quorate/native-${name}/quorate.node`);
    const place = existsSync(built) ? built : existsSync(packaged) ? packaged : `@quorate/native-${name}`;
    return require(/* turbopackIgnore: true */ place);
  } catch (error) {
    reason = error;
  }
  // A bundler's stand-in for `module` has no file.
  if (!module.filename) throw new Error(BUNDLED, { cause: reason });
  throw new Error(
    `quorate: no native addon for ${name}: @quorate/native-${name} is missing or does not load. Install ` +
      'the package with its optional dependencies, or build it with `npm run build` in bindings/node, which needs cargo',
    { cause: reason },
  );
}

module.exports = load();
