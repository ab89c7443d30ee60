import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { GenericSchema } from 'valibot';
import { expect, it } from 'vitest';
import { type AdminRoute, encodeRequest } from '../../../../../compute-node/server/admin/api.ts';
import { parseBody } from '../../../../../compute-node/server/admin/body.ts';
import type { JsonObject } from '../../../../../compute-node/server/hrana/json-read.ts';
import { ADMIN_ROUTES } from '../../../../support/clients/routes.ts';

const folder = resolve(import.meta.dirname, '../../../../../compute-node');
const source = (file: string): string => readFileSync(join(folder, file), 'utf8');
const parse = (route: AdminRoute, json: JsonObject): unknown =>
  parseBody(ADMIN_ROUTES[route].body as GenericSchema, json);

it('has each declared route exactly once, so that none replaces the roles of another', () => {
  const declared = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => [...source(file).matchAll(/'(\w+ \/-\/[^']*)': route\b/g)].map(([, route]) => route));
  expect(declared.sort()).toEqual(Object.keys(ADMIN_ROUTES).sort());
});

it.each<[AdminRoute, JsonObject, string]>([
  ['POST /-/volumes', {}, '"name" is required in the request body'],
  ['POST /-/volumes', { name: '' }, '"name" must not be empty'],
  ['POST /-/volumes', { name: '\ud800' }, '"name" must not contain half of a surrogate pair'],
  ['POST /-/volumes', { name: 'a', pgPages: 0 }, '"pgPages" must be a whole number of pages, at least 1'],
  ['POST /-/merge', { from: 'a', into: 'b', dryRun: 'true' }, '"dryRun" must be true or false'],
  ['POST /-/diff', { from: 'a', to: 'b', format: 'csv' }, '"format" must be one of "json", "changeset"'],
  ['POST /-/volumes/NAME/members', { pg: 0 }, '"members" is required in the request body'],
])('%s refuses %j', (route, json, message) => {
  expect(() => parse(route, json)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST', message }));
});

it('fills in defaults', () => {
  expect(parse('POST /-/merge', { from: 'a', into: 'b', dryRun: null })).toEqual({
    from: 'a',
    into: 'b',
    policy: 'abort',
    dryRun: false,
    asIs: false,
    renames: [],
    drops: [],
    journals: [],
  });
});

it("encodes a client's request", () => {
  const request = { names: ['NAME', 'a/b'], query: { force: true, at: undefined } };
  expect(encodeRequest('DELETE /-/volumes/NAME/snapshots/NAME', request)).toEqual({
    method: 'DELETE',
    path: '/-/volumes/NAME/snapshots/a%2Fb?force=true',
  });
  expect(encodeRequest('POST /-/level', {})).toEqual({ method: 'POST', path: '/-/level', body: {} });
});

it('gives clients their types without loading server code', () => {
  expect(source('server/admin/api.ts')).not.toMatch(/^import (?!type )|^export [{*]/m);
});
