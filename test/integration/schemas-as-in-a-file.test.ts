/** Drops, rebuilds and seeds of generated schemas. TIDEMARK_TEST_SEEDS sets their number. */
import { createClient } from '@libsql/client';
import { expect, it, onTestFinished } from 'vitest';
import { quoted } from '../../compute-node/engine/sql/names.ts';
import { startEngineServer } from '../support/clients/engine-server.ts';
import { compareSchemaPrograms, type Verdict } from '../support/clients/schema-comparison.ts';

const SEEDS = Number(process.env.TIDEMARK_TEST_SEEDS ?? 60);

it("gives a file's outcome, a refusal that has changed nothing, or the exception for a rebuild", async () => {
  const server = await startEngineServer();
  const clients = ['http', 'ws'].map((scheme) => createClient({ url: server.url.replace('http', scheme) }));
  onTestFinished(async () => {
    for (const client of clients) client.close();
    await server.close();
  });
  const counts: Record<Verdict, number> = { same: 0, refused: 0, exception: 0 };
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const client = clients[seed % clients.length]!;
    for (const verdict of await compareSchemaPrograms(client, seed)) counts[verdict] += 1;
    const { rows } = await client.execute("SELECT type, name FROM sqlite_schema WHERE type != 'trigger'");
    await client.migrate(rows.map(({ type, name }) => `DROP ${type} ${quoted(String(name))}`));
  }
  expect(Math.min(counts.refused, counts.exception)).toBeGreaterThan(0);
  expect(counts.same).toBeGreaterThan(4 * counts.refused);
});
