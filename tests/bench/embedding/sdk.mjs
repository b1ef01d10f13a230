// Loads the SDK, and the libraries that its tests use. QUORATE_NODE_PACKAGE names another build's directory.
import { createRequire } from 'node:module';

const { QUORATE_NODE_PACKAGE: built } = process.env;
export const require = createRequire(built ? `${built}/` : new URL('../../../bindings/node/', import.meta.url));
