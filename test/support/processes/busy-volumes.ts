/** Keeps the SQL thread of a volume busy with counted writes, so that balancing has a reason to move it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@libsql/client';

const WORK =
  'WITH RECURSIVE c(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM c WHERE i < 40000) SELECT count(*) / 40000 FROM c';
/** The writer rests this many times as long as a write took, so that a slow machine is not saturated. */
const REST_FACTOR = 3;

export interface BusyVolume {
  /** Returns the errors of the writes, and one more if the volume's count differs from the acknowledged writes. */
  finish(): Promise<string[]>;
}

/** Creates the volume at the compute node `url`. Every other write is an interactive transaction. */
export async function startBusyVolume(url: string, name: string): Promise<BusyVolume> {
  await fetch(`${url}/-/volumes`, { method: 'POST', body: JSON.stringify({ name }) });
  const client = createClient({ url: `${url}/${name}/` });
  await client.execute('CREATE TABLE counter AS SELECT 0 AS n');
  const update = `UPDATE counter SET n = n + (${WORK})`;
  const inTransaction = async (): Promise<void> => {
    const transaction = await client.transaction('write');
    await transaction.execute(update);
    await transaction.commit();
  };
  let isOver = false;
  const working = (async () => {
    const problems: string[] = [];
    let acknowledged = 0;
    while (!isOver) {
      const startMs = performance.now();
      const problem = await (acknowledged % 2 === 0 ? client.execute(update) : inTransaction()).then(
        () => null,
        String,
      );
      if (problem === null) acknowledged += 1;
      else problems.push(problem);
      await sleep(Math.min(500, REST_FACTOR * (performance.now() - startMs)));
    }
    const stored = (await client.execute('SELECT n FROM counter')).rows[0]?.n;
    client.close();
    return stored === acknowledged
      ? problems
      : [...problems, `${name} has ${stored} of ${acknowledged} writes`];
  })();
  working.catch(() => undefined);
  return {
    finish: () => {
      isOver = true;
      return working;
    },
  };
}
