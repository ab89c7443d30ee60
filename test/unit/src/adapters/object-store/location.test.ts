import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { parseLocation } from '../../../../../src/adapters/object-store/location.ts';

it.each([
  ['./backups/', resolve('backups')],
  ['file:///mnt/my%20backups/', '/mnt/my backups'],
  ['S3://bucket//a/b/', 's3://bucket/a/b'],
  [
    's3://bucket?region=auto&endpoint=http://localhost:1',
    's3://bucket?endpoint=http://localhost:1&region=auto',
  ],
])('reads %s, and its own spelling of that', (text, url) => {
  expect(parseLocation(text).url).toBe(url);
  expect(parseLocation(url)).toEqual(parseLocation(text));
});

it.each([
  ['', /is empty/],
  ['gs://bucket', /cannot begin with gs:/],
  ['s3:/bucket', /has no bucket name/],
  ['s3://localhost:9000/bucket', /has no bucket name/],
  ['s3://me:secret@bucket', /must not contain credentials$/],
  ['s3://me:sec/ret@bucket', /is not a valid URL$/],
  ['s3://bucket?addressing=dns', /unknown addressing style/],
  ['s3://bucket?endpiont=x', /unknown parameter 'endpiont'/],
  ['s3://bucket?endpoint=localhost:9000', /without https/],
])('refuses %j', (text, why) => {
  expect(() => parseLocation(text)).toThrow(why);
});
