import type { IncomingMessage } from 'node:http';
import { expect, it } from 'vitest';
import { ROUTE_TABLE } from '../../../../../compute-node/main/route-table.ts';
import { ADMIN_DECLARATIONS } from '../../../../support/clients/routes.ts';

const callOf = (method: string, url: string) => ROUTE_TABLE.readCall({ method, url } as IncomingMessage);

it.each([
  ['GET', '/-/status', 'GET /-/status', '', ''],
  ['GET', '/-/volumes/main%40-15m/database', 'GET /-/volumes/NAME/database', 'main@-15m', ''],
  ['DELETE', '/-/volumes/dev/snapshots/a?x=1', 'DELETE /-/volumes/NAME/snapshots/NAME', 'dev', 'a'],
])('%s %s is %s', (method, url, route, name, part) => {
  expect(callOf(method, url)).toMatchObject({ route, name, part });
});

it('reaches every route of the table', () => {
  for (const [route] of ADMIN_DECLARATIONS) {
    const [method = '', pattern = ''] = route.split(' ');
    expect(callOf(method, pattern.replaceAll('NAME', 'x')).route).toBe(route);
  }
});

it('refuses a path that cannot be decoded', () => {
  expect(() => callOf('GET', '/-/volumes/%zz')).toThrow('percent-encoding');
});

it('refuses what is not in the route table', () => {
  for (const url of ['/-/volumes/a/window/b/c', '/-/peer', '/-/constructor'])
    expect(() => callOf('GET', url), url).toThrow(/^there is no endpoint GET /);
});

it('reads one value of each parameter, and one spelling of each path', () => {
  expect([...callOf('GET', '/-/pulse?volume=a&volume=b').search]).toEqual([['volume', 'a']]);
  for (const url of ['//-/status', 'http://[/-/status', '/-/x/../status', '/-/status#x'])
    expect(callOf('GET', url).route, url).toBe('GET /-/status');
  for (const url of ['//-/x/status', '/-/volumes%2FNAME%2Fwindow', '/-/volumes//NAME/'])
    expect(() => callOf('GET', url), url).toThrow(/^there is no endpoint GET /);
});
