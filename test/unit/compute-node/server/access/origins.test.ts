import type { IncomingMessage } from 'node:http';
import { describe, expect, it } from 'vitest';
import {
  type OriginRules,
  Origins,
  parseOrigins,
} from '../../../../../compute-node/server/access/origins.ts';
import type { SessionError } from '../../../../../compute-node/session/errors.ts';

const RULES: OriginRules = { hasToken: false, host: '127.0.0.1', advertiseUrl: null, allowed: [] };
const HERE = '127.0.0.1:8080';

interface Requested {
  readonly host?: string;
  readonly origin?: string;
  readonly upgrade?: string;
  readonly 'sec-fetch-site'?: string;
}

function verdicts(rules: Partial<OriginRules>, headers: Requested, method = 'GET'): string {
  const origins = new Origins({ ...RULES, ...rules });
  const request = { method, headers } as IncomingMessage;
  const verdict = (check: () => void): string => {
    try {
      check();
      return 'yes';
    } catch (error) {
      expect(error).toMatchObject({ code: 'FORBIDDEN', nextStep: expect.any(String) });
      return 'no';
    }
  };
  return `${verdict(() => origins.checkVolumeRequest(request))} ${verdict(() => origins.checkAdminRequest(request))}`;
}

describe('without a token', () => {
  it.each([
    ['a program', HERE, undefined, 'yes yes'],
    ['a page of this server', HERE, `http://${HERE}`, 'yes yes'],
    [
      'the same behind a proxy that terminates TLS',
      'tidemark.internal',
      'https://tidemark.internal',
      'yes yes',
    ],
    ['a page in development', HERE, 'http://localhost:3000', 'yes no'],
    ['another', 'localhost:8080', 'http://app.localhost:5173', 'yes no'],
    ['another', '[::1]:8080', 'http://[::1]:5173', 'yes no'],
    ['a foreign page', HERE, 'https://evil.example', 'no no'],
    ['a page with a lookalike host name', HERE, 'http://localhost.evil.example', 'no no'],
    ['a page without an origin', HERE, 'null', 'no no'],
    [
      'a page whose host name resolves to this server',
      'evil.example:8080',
      'http://evil.example:8080',
      'no no',
    ],
    ['its GET requests, which name no origin', 'evil.example:8080', undefined, 'no no'],
    ['a program in the same compose file', 'compute:8080', undefined, 'yes yes'],
    ['a program on the same network', '10.0.0.7:8080', undefined, 'yes yes'],
    ['a program that names no host', undefined, undefined, 'yes yes'],
    ['a program in the same Kubernetes cluster', 'tidemark.default.svc:8080', undefined, 'yes yes'],
    ['a program on a home network', 'nas.lan:8080', undefined, 'yes yes'],
    ['another', 'nas.home.arpa', undefined, 'yes yes'],
    ['a program that uses a fully qualified name', 'nas.lan.:8080', undefined, 'yes yes'],
  ])('%s (host %s, origin %s): %s', (_who, host, origin, expected) => {
    expect(
      verdicts({}, { ...(host === undefined ? {} : { host }), ...(origin === undefined ? {} : { origin }) }),
    ).toBe(expected);
  });

  it('accepts any host name from non-browser clients, recognized by headers that browsers always send', () => {
    const host = 'tidemark.default:8080';
    expect(verdicts({}, { host }, 'POST')).toBe('yes yes');
    expect(verdicts({}, { host, upgrade: 'websocket' })).toBe('yes yes');
    expect(verdicts({}, { host }, 'HEAD')).toBe('no no');
    for (const origin of [`http://${host}`, 'null']) {
      expect(verdicts({}, { host, origin }, 'POST')).toBe('no no');
      expect(verdicts({}, { host, origin, upgrade: 'websocket' })).toBe('no no');
    }
  });

  it.each([
    ['same-origin', 'yes yes'],
    ['none', 'yes yes'],
    ['same-site', 'yes no'],
    ['cross-site', 'yes no'],
  ])('keeps images and links of other sites away from the admin API: %s', (site, expected) => {
    for (const hasToken of [false, true]) {
      expect(verdicts({ hasToken }, { host: HERE, 'sec-fetch-site': site })).toBe(expected);
    }
  });

  it('gives advice that can be followed', () => {
    const advice = (headers: Requested): string => {
      try {
        new Origins(RULES).checkVolumeRequest({ method: 'GET', headers } as IncomingMessage);
      } catch (error) {
        return (error as SessionError).nextStep ?? '';
      }
      return '';
    };
    const byName = { host: 'db.example.com:8080' };
    for (const headers of [byName, { host: HERE, origin: 'https://app.example.com' }]) {
      const advised = /TIDEMARK_ALLOW_ORIGIN=([^ ,]+)/.exec(advice(headers))?.[1] ?? '';
      expect(verdicts({ allowed: parseOrigins(advised) }, headers)).toMatch(/^yes/);
    }
    expect(advice({ host: HERE, origin: 'file://' })).toMatch(/^serve the page from a web server/);
  });

  it('knows the names it was given', () => {
    const allowed = parseOrigins('https://App.example.com/, http://intranet:3000');
    expect(verdicts({ allowed }, { host: HERE, origin: 'https://app.example.com' })).toBe('yes no');
    expect(verdicts({ allowed }, { host: HERE, origin: 'https://other.example.com' })).toBe('no no');
    const advertiseUrl = 'https://db.example.com/';
    expect(verdicts({ advertiseUrl }, { host: 'db.example.com' })).toBe('yes yes');
    expect(verdicts({ publicUrl: advertiseUrl }, { host: HERE, origin: 'https://db.example.com' })).toBe(
      'yes yes',
    );
    expect(verdicts({ advertiseUrl }, { host: HERE, origin: 'https://db.example.com' })).toBe('yes yes');
    expect(verdicts({ host: 'db.example.com' }, { host: 'DB.example.com:8080' })).toBe('yes yes');
    expect(verdicts({ allowed: ['*'] }, { host: 'any.example', origin: 'https://evil.example' })).toBe(
      'yes no',
    );
  });
});

it('relies on the token for volumes if one is set', () => {
  expect(verdicts({ hasToken: true }, { host: HERE, origin: 'https://app.example' })).toBe('yes no');
  expect(verdicts({ hasToken: true }, { host: 'db.example.com' })).toBe('yes yes');
});

it('refuses what is not a valid origin', () => {
  for (const text of ['app.example.com', 'localhost:3000', 'null', 'https://']) {
    expect(() => parseOrigins(text), text).toThrow('is not a valid origin');
  }
});
