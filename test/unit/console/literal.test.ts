import sqlite3InitModule from '@sqlite.org/sqlite-wasm';
import { expect, it } from 'vitest';
import { nameSql } from '../../../console/screens/data/literal.ts';

it("quotes every one of SQLite's keywords, and no ordinary name", async () => {
  const { capi, wasm } = await sqlite3InitModule();
  const [start, length] = [wasm.alloc(8), wasm.alloc(8)];
  const keywords = Array.from({ length: capi.sqlite3_keyword_count() }, (_, i) => {
    capi.sqlite3_keyword_name(i, start, length);
    return wasm.cstrToJs(wasm.peekPtr(start))!.slice(0, wasm.peek32(length)).toLowerCase();
  });
  expect(keywords).toContain('raise');
  expect([...keywords, 'true', 'false'].filter((name) => nameSql(name) !== `"${name}"`)).toEqual([]);
  expect(nameSql('city')).toBe('city');
  expect(nameSql('say "hi"')).toBe('"say ""hi"""');
});
