/** Tests the parsing of URLs as users and clients write them. */
import { describe, expect, it } from 'vitest';
import { parsePlace, parseTarget, targetUrl, withVolume } from '../../../../client/remote/target.ts';

describe('targets', () => {
  it.each([
    ['http://127.0.0.1:8080', 'http://127.0.0.1:8080', 'ws://127.0.0.1:8080', 'main'],
    ['localhost:8080/dev', 'http://localhost:8080', 'ws://localhost:8080', 'dev'],
    ['ws://h:1/a-1/', 'http://h:1', 'ws://h:1', 'a-1'],
    ['https://h/x', 'https://h', 'wss://h', 'x'],
    ['libsql://h:1', 'https://h:1', 'wss://h:1', 'main'],
    ['libsql://h:1/d?tls=0', 'http://h:1', 'ws://h:1', 'd'],
    ['http://h:1/main@lsn:5', 'http://h:1', 'ws://h:1', 'main@lsn:5'],
    ['http://h:1/main~reports/', 'http://h:1', 'ws://h:1', 'main~reports'],
  ])('%s', (text, httpOrigin, wsOrigin, volume) => {
    expect(parseTarget(text, null)).toEqual({ httpOrigin, wsOrigin, volume, authToken: null });
  });

  it('prefers a token in the URL to any other', () => {
    expect(parseTarget('http://h?authToken=a', 'b').authToken).toBe('a');
    expect(parseTarget('http://h', 'b').authToken).toBe('b');
  });

  it.each([
    ['ftp://h', 'BAD_REQUEST'],
    ['http://', 'BAD_REQUEST'],
    ['http://h/Upper', 'BAD_NAME'],
    ['http://h/a/b', 'BAD_NAME'],
    ['http://h/v2', 'BAD_NAME'],
    ['http://h/%zz', 'BAD_REQUEST'],
  ])('%s is refused with %s', (text, code) => {
    expect(() => parseTarget(text, null)).toThrow(expect.objectContaining({ code }));
  });

  it.each([
    ['dev', 'http://h:1', 'dev'],
    ['main@-15m', 'http://h:1', 'main@-15m'],
    ['main@lsn:5', 'http://h:1', 'main@lsn:5'],
    ['main~read', 'http://h:1', 'main~read'],
    ['dev@2026-11-21 10:00:00', 'http://h:1', 'dev@2026-11-21 10:00:00'],
    ['localhost', 'http://localhost', 'main'],
    ['other:2', 'http://other:2', 'main'],
    ['other.example/dev@lsn:5', 'http://other.example', 'dev@lsn:5'],
    ['http://127.0.0.1:3/main@-1h', 'http://127.0.0.1:3', 'main@-1h'],
  ])('%s is a place as people type it', (text, httpOrigin, volume) => {
    expect(parsePlace(text, parseTarget('h:1/x', 'token'))).toMatchObject({
      httpOrigin,
      volume,
      authToken: 'token',
    });
  });

  it.each([
    ['main', 'http://h:1/main/', 'http://h:1/main/v2/pipeline'],
    ['dev', 'http://h:1/dev/', 'http://h:1/dev/v2/pipeline'],
    ['main@lsn:5', 'http://h:1/main@lsn:5/', 'http://h:1/main@lsn:5/v2/pipeline'],
    [
      'dev@2026-11-21 10:00',
      'http://h:1/dev@2026-11-21%2010:00/',
      'http://h:1/dev@2026-11-21%2010:00/v2/pipeline',
    ],
  ])('%s has a URL that clients can resolve their paths against', (volume, url, pipeline) => {
    const target = withVolume(parseTarget('http://h:1', null), volume);
    expect(targetUrl(target)).toBe(url);
    expect(new URL('v2/pipeline', url).href).toBe(pipeline);
    expect(parseTarget(url, null)).toEqual(target);
  });
});
