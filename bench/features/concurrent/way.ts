/** Runs write transactions as `BEGIN CONCURRENT`, in the retry loop that the package exports, with its defaults. */
import {
  concurrentTransaction,
  type RetriedTransaction,
  type RetryingClient,
} from '../../../client/retry.ts';
import { withTransactions } from '../../ways/distant.ts';
import { beginSql, type SqlClient, type SqlWay } from '../../ways/way.ts';

export function concurrentWay(way: SqlWay): SqlWay {
  return withTransactions(way, (client) => {
    const retrying = new RetryAdapter(client);
    return async (work, mode) => {
      if (mode === 'read') return client.transaction(work, mode);
      try {
        await concurrentTransaction(retrying, () => work(client));
      } finally {
        await retrying.rolledBack;
      }
    };
  });
}

/** Gives a benchmark client the interface that the retry loop needs. */
class RetryAdapter implements RetryingClient<RetriedTransaction> {
  readonly protocol = 'tidemark';
  /** The loop does not wait for a rollback, but a benchmark client sends one request at a time. */
  rolledBack: Promise<unknown> = Promise.resolve();
  readonly #client: SqlClient;

  constructor(client: SqlClient) {
    this.#client = client;
  }

  async transaction(mode?: string): Promise<RetriedTransaction> {
    const execute = (sql: string): Promise<number> => this.#client.run(sql, []);
    await this.rolledBack;
    await execute(mode === 'concurrent' ? 'BEGIN CONCURRENT' : beginSql('write'));
    let isCommitted = false;
    return {
      execute,
      batch: async (statements) => {
        for (const sql of statements) await execute(sql);
      },
      commit: async () => {
        await execute('COMMIT');
        isCommitted = true;
      },
      close: () => {
        // The rollback fails if an error has already ended the transaction.
        if (!isCommitted) this.rolledBack = execute('ROLLBACK').catch(() => undefined);
      },
    };
  }
}
