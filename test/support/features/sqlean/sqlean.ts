/** The real SQLean extension, in its author's WebAssembly build. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

export interface SqleanDatabase {
  selectArrays(sql: string): unknown[][];
}

export async function openSqlean(): Promise<SqleanDatabase> {
  const name = '@antonz/sqlean';
  const wasmBinary = readFileSync(createRequire(import.meta.url).resolve(`${name}/sqlean.wasm`));
  // The build is for browsers: it reads the page's address, and warns of their missing features.
  const quiet = (): void => {};
  const browser = {
    self: globalThis,
    location: { href: 'file:///' },
    sqlite3ApiConfig: { warn: quiet, error: quiet },
  };
  Object.assign(globalThis, browser);
  try {
    const { oo1 } = await (await import(name)).default({ wasmBinary });
    return new oo1.DB(':memory:');
  } finally {
    for (const key of Object.keys(browser)) Reflect.deleteProperty(globalThis, key);
  }
}
