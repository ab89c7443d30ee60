/**
 * Serves the console's built files, which are stored only as gzip and Brotli. All are read on the first
 * request, so that an open page keeps working while a new build replaces them. They contain no cluster data
 * and need no token.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';

/** The console's folder as seen from the compiled server, and as seen from the sources. */
const CANDIDATES = ['../../../console/', '../../../dist/console/'];

const PAGE = 'index.html';

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8',
};

/**
 * The Content Security Policy has no exceptions: all resources come from this server, styles must be files,
 * and no string can become a script.
 */
export const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

interface StaticFile {
  readonly type: string;
  readonly etag: string;
  readonly gzip: Buffer;
  readonly brotli: Buffer;
}

export type StaticFiles = ReadonlyMap<string, StaticFile>;

/** Returns the files by their path under `/-/`. The map is empty if this build has no console. */
export function readStaticFiles(): StaticFiles {
  for (const candidate of CANDIDATES) {
    const files = readFolder(fileURLToPath(new URL(candidate, import.meta.url)));
    if (files.has(PAGE)) return files;
  }
  return new Map();
}

function readFolder(folder: string): StaticFiles {
  let names: string[];
  try {
    names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  } catch {
    return new Map();
  }
  const whole = names.filter((name) => name.endsWith('.gz')).map((name) => name.slice(0, -'.gz'.length));
  return new Map(
    whole.map((name) => {
      const gzip = readFileSync(`${folder}${name}.gz`);
      const brotli = readFileSync(`${folder}${name}.br`);
      const etag = `"${createHash('sha256').update(gzip).digest('base64url').slice(0, 22)}"`;
      return [name.replaceAll('\\', '/'), { type: TYPES[extname(name)] ?? 'text/plain', etag, gzip, brotli }];
    }),
  );
}

/** Sends the file, or returns false if it does not exist. */
export function sendStaticFile(
  files: StaticFiles,
  path: string,
  request: IncomingMessage,
  response: ServerResponse,
): boolean {
  const name = path === '' ? PAGE : path;
  const file = files.get(name);
  if (file === undefined) return false;
  const { type, etag } = file;
  const headers = {
    'content-security-policy': POLICY,
    'x-content-type-options': 'nosniff',
    'referrer-policy': 'no-referrer',
    // The name of an asset changes with its content.
    'cache-control': name.startsWith('assets/') ? 'public, max-age=31536000, immutable' : 'no-cache',
    vary: 'accept-encoding',
    etag,
  };
  if (request.headers['if-none-match'] === etag) {
    response.writeHead(304, headers).end();
    return true;
  }
  const { encoding, body } = encoded(file, String(request.headers['accept-encoding'] ?? ''));
  response.writeHead(200, {
    ...headers,
    'content-type': type,
    'content-length': body.length,
    ...(encoding === null ? {} : { 'content-encoding': encoding }),
  });
  response.end(body);
  return true;
}

function encoded(file: StaticFile, accepted: string): { encoding: string | null; body: Buffer } {
  if (/\bbr\b(?!\s*;\s*q=0(?:\.0+)?\s*(?:,|$))/.test(accepted)) return { encoding: 'br', body: file.brotli };
  if (/\bgzip\b(?!\s*;\s*q=0(?:\.0+)?\s*(?:,|$))/.test(accepted))
    return { encoding: 'gzip', body: file.gzip };
  return { encoding: null, body: gunzipSync(file.gzip) };
}
