/** Wraps a contender, and measures its CPU time while it runs. */
import { type Contender, median } from './contest.ts';
import { cpuTimeMs } from './process-io.ts';

export class Metered implements Contender {
  readonly name: string;
  readonly #contender: Contender;
  readonly #pids: readonly number[];
  readonly #countsClients: boolean;
  readonly #spent: { readonly clients: number; readonly ms: number | null }[] = [];

  /**
   * `pids` are the contender's processes. Their children also count, and by default so does this process, which
   * runs the clients.
   */
  constructor(contender: Contender, pids: readonly number[], { countsClients = true } = {}) {
    this.name = contender.name;
    this.#contender = contender;
    this.#pids = pids;
    this.#countsClients = countsClients;
  }

  async crew(clients: number): ReturnType<Contender['crew']> {
    const crew = await this.#contender.crew(clients);
    let operations = 0;
    const beforeMs = this.#read();
    return {
      operations: crew.operations.map((operate) => async () => {
        operations += 1;
        return (await operate()) as string;
      }),
      close: async () => {
        const afterMs = this.#read();
        const ms = beforeMs === null || afterMs === null ? null : (afterMs - beforeMs) / operations;
        this.#spent.push({ clients, ms });
        await crew.close();
      },
    };
  }

  /** Returns the median CPU time per operation at this client count, or null if it is unknown. */
  spentMs(clients: number): number | null {
    const found = this.#spent.filter((turn) => turn.clients === clients).flatMap(({ ms }) => ms ?? []);
    return found.length === 0 ? null : median(found);
  }

  #read(): number | null {
    const others = cpuTimeMs(this.#pids);
    if (!this.#countsClients) return others;
    const { user, system } = process.cpuUsage();
    return others === null ? null : others + (user + system) / 1_000;
  }
}
