import { expect, it } from 'vitest';
import { parsePublicUrl } from '../../../../src/access/public-url.ts';
import { parseVolumeDomain } from '../../../../src/access/volume-domain.ts';

const DOMAIN = parseVolumeDomain('db.example.com');

it.each([
  ['HTTPS://DB.example.com:443/', 'https://db.example.com'],
  ['http://[::1]:8080/prefix/', 'http://[::1]:8080/prefix'],
])('reads %s as %s', (text, url) => expect(parsePublicUrl(text, DOMAIN)).toBe(url));

it.each([
  'db:8080',
  'ws://db',
  'http://',
  'http://me:pw@db',
  'http://db?a',
  'http://db#',
  'http://a.db.example.com',
])('refuses %s', (text) => expect(() => parsePublicUrl(text, DOMAIN)).toThrow('the public URL'));
