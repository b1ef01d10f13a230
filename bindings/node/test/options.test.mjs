// Options that are rejected before any request is sent.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { known } from '../dist/options.js';

test('an invalid shared option is named in the error', () => {
  assert.throws(() => known({ shared: 'no' }, ['shared']), /shared must be true or false/);
  assert.deepEqual(known({ shared: undefined }, ['shared']), { shared: undefined });
});
