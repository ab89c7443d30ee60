/**
 * Holds the state of a running machine.
 *
 * Invariants
 * 1. Changes are made one at a time, and each is on disk before anything acts on it.
 * 2. When a change resolves, the key files show it, and the agent trusts exactly the roster's machines.
 */
import { isDeepStrictEqual } from 'node:util';
import pLimit from 'p-limit';
import { createLogger } from '../../../../src/adapters/logger.ts';
import { Tls } from '../../../../src/adapters/tls/tls.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type Cluster, type MachineFile, selfOf, writeMachine } from '../directory.ts';
import { writeKeyFiles } from './key-files.ts';
import { tlsOptionsIn } from '../key-paths.ts';
import { mergeKeySets } from '../key-sets.ts';
import { type Admission, machinesOf, mergeRosters, type Roster } from '../roster.ts';
import { readSettings, type Variables } from '../settings-file.ts';
import type { ThisMachine } from '../this-machine.ts';

export class MachineStore {
  readonly directory: string;
  /** The settings as they were at the start. */
  readonly settings: Variables;
  readonly tls: Tls;
  onChange: () => void = () => {};
  readonly #oneAtATime = pLimit(1);
  #file: MachineFile;

  /** The caller must hold the directory's lock. */
  static async open({ directory, file }: ThisMachine): Promise<MachineStore> {
    const settings = readSettings(directory);
    await writeKeyFiles(directory, file, settings);
    const tls = await Tls.open(tlsOptionsIn(directory), createLogger({ level: 'warn' })).catch(
      (cause: Error) => {
        // The files are fresh, so the clock is wrong. A BAD_REQUEST would keep systemd from trying again.
        throw new TidemarkError('CLOCK_SKEW', cause.message, {
          cause,
          nextStep: "Check this machine's clock.",
        });
      },
    );
    return new MachineStore({ directory, file }, settings, tls);
  }

  private constructor({ directory, file }: ThisMachine, settings: Variables, tls: Tls) {
    this.directory = directory;
    this.#file = file;
    this.settings = settings;
    this.tls = tls;
  }

  get file(): MachineFile {
    return this.#file;
  }

  get cluster(): Cluster {
    return this.#file.cluster;
  }

  get self(): Admission {
    return selfOf(this.#file);
  }

  get others(): Roster {
    return machinesOf(this.cluster.roster).filter(({ id }) => id !== this.#file.id);
  }

  change(next: (file: MachineFile) => MachineFile): Promise<void> {
    return this.#oneAtATime(async () => {
      const file = next(this.#file);
      if (isDeepStrictEqual(file, this.#file)) return;
      await writeMachine(this.directory, file);
      this.#file = file;
      await this.#writeKeys();
      this.onChange();
    });
  }

  /** Adds what another machine knows, or what this one has decided. */
  async merge({
    id = this.cluster.id,
    roster = [],
    keySets = [],
    kits = [],
  }: Partial<Cluster>): Promise<void> {
    if (id !== this.cluster.id) throw new TidemarkError('WRONG_CLUSTER', 'the machine is of another cluster');
    await this.change(({ cluster, ...own }) => ({
      ...own,
      cluster: {
        ...cluster,
        roster: mergeRosters(cluster.roster, roster),
        keySets: mergeKeySets(cluster.keySets, keySets),
        kits: [
          ...cluster.kits,
          ...kits.filter((kit) => !cluster.kits.some((known) => isDeepStrictEqual(known, kit))),
        ],
      },
    }));
  }

  /** Renews the certificates that are due, and rewrites a key file that is missing or was edited. */
  renewKeyFiles(): Promise<void> {
    return this.#oneAtATime(() => this.#writeKeys());
  }

  async #writeKeys(): Promise<void> {
    await writeKeyFiles(this.directory, this.#file, this.settings);
    await this.tls.reload();
  }
}
