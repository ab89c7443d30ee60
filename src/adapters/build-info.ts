/** Reads this build's version from package.json, the only place that records it. */
import { readFileSync } from 'node:fs';
import { unlessThrown } from '../base/errors.ts';

/** package.json is two levels above src/adapters and three levels above dist/src/adapters. */
const CANDIDATES = ['../../package.json', '../../../package.json'];

export const BUILD_VERSION: string = readVersion();

function readVersion(): string {
  for (const candidate of CANDIDATES) {
    const manifest = tryRead(new URL(candidate, import.meta.url));
    if (manifest?.name === 'tidemark' && typeof manifest.version === 'string') return manifest.version;
  }
  return 'unknown';
}

function tryRead(url: URL): { readonly name?: unknown; readonly version?: unknown } | null {
  return unlessThrown(
    () => JSON.parse(readFileSync(url, 'utf8')) as { name?: unknown; version?: unknown },
    null,
  );
}
