import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { DqliteConnection } from '../../../bench/drivers/dqlite.ts';

it('distinguishes a locked database from a successful put and from a failed one', async () => {
  const responses = ['Error: database is locked', 'done', 'Error: no known leader'];
  const puts: string[] = [];
  const server = createServer(async (request, response) => {
    let value = '';
    for await (const chunk of request) value += String(chunk);
    puts.push(`${request.method} ${request.url} ${value}`);
    // Every response has status 200.
    response.end(`${responses.shift()}\n`);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const connection = new DqliteConnection((server.address() as AddressInfo).port);
  try {
    expect(await connection.put('a', '1')).toBe(false);
    expect(await connection.put('a', '1')).toBe(true);
    await expect(connection.put('b', 'ß')).rejects.toThrow('no known leader');
    expect(puts).toEqual(['PUT /a 1', 'PUT /a 1', 'PUT /b ß']);
  } finally {
    connection.close();
    server.close();
  }
});
