// A throwaway Quorate server for tests, and a sandbox for an application's clients.
export { type Sandbox, type StubOptions, startSandbox } from './sandbox.js';
export { binaryPath, type Server, type ServerOptions, ServerStartError, startServer } from './server.js';
