import type { IncomingMessage } from 'node:http';
import { expect, it } from 'vitest';
import { targetWithVolume } from '../../../../compute-node/server/http/volume-target.ts';

const PATH = '/proxy.Proxy/Execute';
const targetOf = (headers: IncomingMessage['headers']) =>
  targetWithVolume({ method: 'POST', url: PATH, headers } as IncomingMessage, async (name) => name !== 'db');

it.each([
  ['tenant', { host: 'db.example.com' }, 'tenant'],
  ['tenant', { host: 'tenant:8080' }, 'tenant'],
  ['default', { host: 'localhost:8080' }, null],
  ['127', { host: '127.0.0.1:8080' }, null],
  ['My_Db', { host: 'my_db.example.com' }, null],
  ['db', { host: 'node-1:8080', 'x-forwarded-host': 'db.example.com' }, null],
  ['db', { host: 'node-1:8080', forwarded: 'for=client;host="db.example.com"' }, null],
  ['db', { host: 'upstream', connection: 'close' }, null],
  ['db', { host: 'upstream', 'x-forwarded-for': '127.0.0.1' }, null],
  ['tenant', { host: 'upstream', connection: 'close' }, 'tenant'],
  ['db', { host: 'node-1:8080' }, 'db'],
  ['db', { host: 'upstream', connection: 'close', 'x-forwarded-host': 'sql.example.com' }, 'db'],
  ['tenant', { 'x-namespace': 'other' }, 'other'],
])('x-namespace-bin %s with %j means %s', async (namespace, headers, volume) => {
  const encoded = btoa(namespace).replaceAll('=', '');
  expect(await targetOf({ ...headers, 'x-namespace-bin': encoded })).toBe(volume && `/${volume}${PATH}`);
});

it.each(['', btoa('a/../main'), `${btoa('a')}, ${btoa('b')}`])(
  'refuses x-namespace-bin %j',
  async (encoded) => {
    await expect(targetOf({ 'x-namespace-bin': encoded })).rejects.toMatchObject({ code: 'BAD_NAME' });
  },
);
