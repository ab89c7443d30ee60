/** One Hrana stream behind the interface that the shell's import code uses. */
import type { SqlClient } from '../../compute-node/sql-client/sql-client.ts';
import type { SqlError } from '../../compute-node/engine/api.ts';
import { committing } from '../api/request.ts';
import { type BatchResult, batchRequest, CLOSE, marked, pipeline } from '../api/sql.ts';
import { fromHrana, toHrana } from '../api/value.ts';

export class ImportSession implements SqlClient {
  isAutocommit = true;
  /** The LSN of the last commit, or null if there was none. */
  commitLsn: number | null = null;
  readonly #volume: string;
  #baton: string | null = null;

  constructor(volume: string) {
    this.#volume = volume;
  }

  /** Reports rows and errors, which are the only events that an import reads. */
  readonly run: SqlClient['run'] = async (statements, onEvent, options) => {
    const batch = batchRequest(
      marked(statements.map(({ sql, args }) => ({ sql, args: args?.map(toHrana) }))),
    );
    const request = pipeline(this.#volume, this.#baton, [batch, { type: 'get_autocommit' }]);
    const { results, baton } = await (options?.mustEnd ? committing(request) : request);
    this.#baton = baton;
    this.isAutocommit = results[1] === true;
    const { step_results, step_errors } = results[0] as BatchResult;
    for (const [step, result] of step_results.entries()) {
      const failure = step_errors[step];
      if (failure != null) {
        const error = {
          code: failure.code,
          extendedCode: failure.extended_code,
          message: failure.message,
        } as SqlError;
        await onEvent({ kind: 'step-error', step, error });
      } else if (result !== null) {
        this.commitLsn = result.commit_lsn ?? this.commitLsn;
        await onEvent({ kind: 'rows', rows: result.rows.map((row) => row.map(fromHrana)) });
      }
    }
  };

  interrupt(): boolean {
    this.close();
    return !this.isAutocommit;
  }

  /** Ends the stream, which drops its temporary tables. The compute node also ends an idle stream. */
  close(): void {
    if (this.#baton !== null) pipeline(this.#volume, this.#baton, [CLOSE]).catch(() => undefined);
    this.#baton = null;
  }
}
