// The package as others get it: imported, required and typed. tests/packages installs it.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import * as imported from 'quorate';

const HERE = join(import.meta.dirname, '..');
const require = createRequire(import.meta.url);
const run = (command, args, cwd = HERE) =>
  execFileSync(command, args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });

test('import and require give the same classes', () => {
  const required = require('quorate');
  const names = Object.keys(required).filter((name) => name !== '__esModule');
  assert.ok(names.length > 30);
  for (const name of names) assert.equal(imported[name], required[name], name);
});

test('every error code has its class', () => {
  const { errorCodes } = require('../native/index.js');
  const classes = Object.values(imported).filter((one) => one.prototype instanceof imported.QuorateError);
  const coded = new Map(classes.map((one) => [one.prototype.code, one.prototype]));
  for (const { code, number, retryable, nextStep } of errorCodes()) {
    const found = coded.get(code);
    assert.ok(found, `no class for ${code}`);
    assert.deepEqual([found.number, found.retryable, found.nextStep], [number, retryable, nextStep]);
  }
  assert.equal(coded.size, errorCodes().length);
  const error = new imported.LockLostError('gone');
  assert.equal(String(error), 'LockLostError: gone');
});

test('the declared addon is the real one', () => {
  const native = require('../native/index.js');
  const declared = readFileSync(join(HERE, 'native/index.d.ts'), 'utf8');
  const names = Array.from(declared.matchAll(/^export declare (?:class|function|const) (\w+)/gm), ([, name]) => name);
  assert.deepEqual(Object.keys(native).sort(), names.sort());
});

test('a program that uses everything compiles', () => {
  try {
    run(process.execPath, ['node_modules/typescript/bin/tsc', '--project', 'test/types/tsconfig.json']);
  } catch (error) {
    assert.fail(error.stdout);
  }
});

test('no version of a library blocks the install', () => {
  // npm also enforces the range of an optional peer. The second manifest is that of an install from git.
  for (const { peerDependencies, peerDependenciesMeta } of [require('../package.json'), require('../../../package.json')]) {
    for (const [name, range] of Object.entries(peerDependencies)) {
      assert.deepEqual([range, peerDependenciesMeta[name].optional], ['*', true], name);
    }
  }
});

test('an adapter names the version that it needs', () => {
  // The check comes before any use of the client.
  const client = {};
  const dispatch = require('quorate/undici').interceptor(client)(() => true);
  const handlerOfUndici6 = { onConnect() {}, onError() {} };
  const get = (origin) => dispatch({ origin, method: 'GET', path: '/' }, handlerOfUndici6);
  assert.throws(() => get('http://shop'), /requires undici 7 or newer/);
  assert.ok(get('http://127.0.0.1'));
  const { registerResolver, serverInterceptor } = require('quorate/grpc');
  for (const adapter of [registerResolver, serverInterceptor]) {
    assert.throws(() => adapter(client, { experimental: {} }, 'shop'), /grpc-js 1\.14 or newer/);
  }
});
