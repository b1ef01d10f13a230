// The Node.js reference, with one module for each path that the package exports.
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';

const sdk = resolve('bindings/node');
const { types, typesVersions } = JSON.parse(readFileSync(`${sdk}/package.json`, 'utf8'));
const source = (declaration) => `${sdk}/${declaration.replace(/^\.\/dist\/(.*)\.d\.ts$/, 'lib/$1.ts')}`;
const adapters = Object.entries(typesVersions['*']).map(([name, [path]]) => [`quorate/${name}`, path]);
const modules = [['quorate', types], ...adapters];

/** Names each module as a program imports it. TypeDoc would name it after its file. */
function importNames(app) {
  app.converter.on('resolveBegin', ({ project }) => {
    for (const module of project.children) {
      [module.name] = modules.find(([, path]) => path === `./dist/${module.name}.d.ts`);
    }
  });
}

export default {
  name: 'Quorate for Node.js',
  entryPoints: modules.map(([, path]) => source(path)),
  tsconfig: `${sdk}/tsconfig.json`,
  plugin: [importNames],
  readme: 'none',
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  excludeProtected: true,
  // `make lint-node` checks the types.
  skipErrorChecking: true,
};
