/** Syncs an embedded replica once with the `libsql` package, whose calls block. Arguments: file, URL, token. */
import { createRequire } from 'node:module';

export interface Synced {
  readonly pages: number;
  readonly tookMs: number;
}

type Database = new (path: string, options: object) => { sync(): { frames_synced: number }; close(): void };

const [path = '', syncUrl, authToken] = process.argv.slice(2);
const Replica = createRequire(import.meta.url)('libsql') as Database;
const replica = new Replica(path, { syncUrl, authToken });
const startedMs = performance.now();
const synced: Synced = { pages: replica.sync().frames_synced, tookMs: performance.now() - startedMs };
replica.close();
process.send?.(synced);
// The listener keeps this process alive until its parent stops it.
process.once('disconnect', () => process.exit(0));
