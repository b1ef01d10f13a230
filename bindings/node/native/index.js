'use strict';
// Loads the native addon: the one built in this folder, or that of the platform's package.

const { platformName } = require('./platform.js');

const BUNDLED =
  'quorate has a native addon and cannot be bundled. Keep it in node_modules and add one setting: ' +
  "esbuild: --external:quorate; webpack: externals: [/^quorate($|\\/)/] with externalsType: 'commonjs'; " +
  "Next.js: serverExternalPackages: ['quorate']";

function load() {
  const name = platformName();
  let reason;
  for (const place of [`./quorate.${name}.node`, `@quorate/native-${name}`]) {
    try {
      return require(place);
    } catch (error) {
      reason = error;
      if (error.code !== 'MODULE_NOT_FOUND') break;
    }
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
