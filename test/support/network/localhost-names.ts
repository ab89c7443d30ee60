/** Makes names such as `acme.db.localhost` reach 127.0.0.1, which not every system's resolver does. */
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';

const PRELOAD = new URL('./localhost-names.mjs', import.meta.url).href;

/** Covers fetch, node:http and WebSockets in this process. */
export async function resolveLocalhostNames(): Promise<void> {
  await import(PRELOAD);
}

/** The environment that does the same for a child Node.js process. */
export const LOCALHOST_NAMES = { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${PRELOAD}` };

const RESOLVER = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
int getaddrinfo(const char *host, const char *service, const void *hints, void *result) {
  int (*next)(const char *, const char *, const void *, void *) = dlsym(RTLD_NEXT, "getaddrinfo");
  const char *last = host ? strrchr(host, '.') : 0;
  return next(last && !strcmp(last, ".localhost") ? "127.0.0.1" : host, service, hints, result);
}`;

export const canResolveNatively = (): boolean =>
  process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0;

/** Returns the environment for a child with native clients, such as embedded replicas. Writes into `directory`. */
export function nativeLocalhostNames(directory: string): Readonly<Record<string, string>> {
  const library = join(directory, 'localhost-names.so');
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-', '-ldl'], { input: RESOLVER });
  return { LD_PRELOAD: library };
}
