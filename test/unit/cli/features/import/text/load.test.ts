/** An import loads only the file that its first pass has checked. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { importRows } from '../../../../../../cli/features/import/text/load.ts';
import { parseImport } from '../../../../../../cli/features/import/text/options.ts';
import type { SqlClient } from '../../../../../../compute-node/sql-client/sql-client.ts';

it('refuses a file that changes between the two passes and keeps its number of rows', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'a.csv');
  writeFileSync(path, 'id,code\n1,700\n');
  const sent: string[] = [];
  const client: SqlClient = {
    isAutocommit: true,
    run: async (statements) => {
      sent.push(...statements.map(({ sql }) => sql));
      // The staging table is created between the passes.
      if (sent.some((sql) => sql.startsWith('CREATE TEMP'))) writeFileSync(path, 'id,code\n1,007\n');
    },
    interrupt: () => false,
    close: () => undefined,
  };
  const { signal } = new AbortController();
  const request = { ...parseImport([path, 't'], null)!, separator: null, signal };
  await expect(importRows(client, { ...request, onProgress: () => undefined })).rejects.toMatchObject({
    message: `${path} was modified while it was being read`,
    nextStep: `No rows of ${path} were imported into t.`,
  });
  expect(sent.filter((sql) => /^(?:CREATE TABLE|COMMIT)/.test(sql))).toEqual([]);
});
