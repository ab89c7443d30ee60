/** The vector stores of Mastra and LangChain, unchanged, against the built SQL engine behind a Hrana server. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Engine } from '../../../../compute-node/engine/api.ts';
import { openEngine } from '../../../support/engine/open-engine.ts';
import { testLimits } from '../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../support/engine/engine-worker.ts';
import { startTestServer, type TestServer } from '../../../support/clients/hrana-server.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';

const isInstalled = existsSync(new URL('../../node_modules/@mastra/libsql', import.meta.url));
const MISSING = 'Mastra and LangChain are not installed: run `npm ci --prefix test/frameworks`.';
if (!isInstalled && process.env.CI !== undefined) throw new Error(MISSING);
if (!isInstalled) console.warn(`Skipping the vector stores. ${MISSING}`);

Object.assign(process.env, {
  MASTRA_TELEMETRY_DISABLED: '1',
  LANGSMITH_TRACING: 'false',
  LANGSMITH_TRACING_V2: 'false',
  LANGCHAIN_TRACING: 'false',
  LANGCHAIN_TRACING_V2: 'false',
});
/** Loads a framework without its types, so that the type check does not need it. */
const load = createRequire(import.meta.url);

describe.runIf(isInstalled)('a vector store', () => {
  let engine: Engine;
  let server: TestServer;

  beforeAll(async () => {
    engine = await openEngine({ volume: new MemoryVolume(), workerUrl: engineWorkerUrl, limits: testLimits });
    server = await startTestServer({ engine });
  });

  afterAll(async () => {
    await server.close();
    await engine.close();
  });

  it('of Mastra upserts, queries, filters, updates and deletes', async () => {
    const store = new (load('@mastra/libsql').LibSQLVector)({ id: 'test', url: server.url });
    const indexName = 'notes';
    const query = async (more: object = {}): Promise<string[]> =>
      (await store.query({ indexName, queryVector: [1, 0.1, 0], topK: 2, ...more })).map(
        ({ id }: { id: string }) => id,
      );
    await store.createIndex({ indexName, dimension: 3 });
    await store.createIndex({ indexName, dimension: 3 });
    await store.upsert({
      indexName,
      ids: ['x', 'xy', 'z'],
      vectors: [
        [1, 0, 0],
        [1, 1, 0],
        [0, 0.1, 1],
      ],
      metadata: [{ kind: 'axis' }, { kind: 'diagonal' }, { kind: 'axis' }],
    });
    expect(await store.listIndexes()).toEqual([indexName]);
    expect(await store.describeIndex({ indexName })).toMatchObject({ dimension: 3, count: 3 });
    expect(await query()).toEqual(['x', 'xy']);
    expect(await query({ filter: { kind: 'axis' } })).toEqual(['x', 'z']);
    const [best] = await store.query({ indexName, queryVector: [2, 2, 0], topK: 1, includeVector: true });
    expect(best).toMatchObject({ id: 'xy', score: 1, vector: [1, 1, 0] });
    await expect(store.upsert({ indexName, vectors: [[1, 2]] })).rejects.toThrow(
      /expects 3 dimensions but got 2/,
    );
    await store.updateVector({ indexName, id: 'z', update: { vector: [10, 1, 0] } });
    await store.deleteVector({ indexName, id: 'x' });
    expect(await query()).toEqual(['z', 'xy']);
    // Mastra falls back to a scan if the index fails, so the index is also searched directly.
    const client = createClient({ url: server.url });
    const { rows } = await client.execute(
      "SELECT vector_id FROM vector_top_k('notes_vector_idx', '[1,0,0]', 1) n JOIN notes ON notes.rowid = n.id",
    );
    expect(rows[0]?.vector_id).toBe('z');
    client.close();
    await store.deleteIndex({ indexName });
    expect(await store.listIndexes()).toEqual([]);
    await store.close();
  });

  it('of LangChain adds, searches, filters and deletes', async () => {
    const { LibSQLVectorStore } = load('@langchain/community/vectorstores/libsql');
    const db = createClient({ url: server.wsUrl });
    await db.batch([
      'CREATE TABLE docs (id INTEGER PRIMARY KEY AUTOINCREMENT, content TEXT, metadata TEXT, embedding F32_BLOB(3))',
      'CREATE INDEX idx_docs_embedding ON docs (libsql_vector_idx(embedding))',
    ]);
    const embed = (text: string): number[] => [...'abc'].map((letter) => text.split(letter).length - 1);
    const embeddings = {
      embedQuery: async (text: string) => embed(text),
      embedDocuments: async (texts: string[]) => texts.map(embed),
    };
    const store = new LibSQLVectorStore(embeddings, { db, table: 'docs', column: 'embedding' });
    const search = async (...args: unknown[]): Promise<string[]> =>
      (await store.similaritySearch(...args)).map(({ pageContent }: { pageContent: string }) => pageContent);
    const ids = await store.addDocuments(
      ['ccc', 'abb', 'aab', 'aaa'].map((pageContent, page) => ({ pageContent, metadata: { page } })),
    );
    expect(await search('a', 3)).toEqual(['aaa', 'aab', 'abb']);
    expect(await search('a', 3, { page: { operator: '<', value: 3 } })).toEqual(['aab', 'abb']);
    expect(await store.similaritySearchWithScore('cc', 1)).toMatchObject([[{ id: ids[0] }, 0]]);
    await store.delete({ ids: [ids[3]] });
    expect(await search('a', 1)).toEqual(['aab']);
    await store.delete({ deleteAll: true });
    expect(await search('a', 1)).toEqual([]);
    db.close();
  });
});
