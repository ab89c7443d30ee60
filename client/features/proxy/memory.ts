/** What the proxy has learned about its cluster, and the file in which that outlasts a restart. */
import { hash } from 'node:crypto';
import { access, constants, mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from '../../../src/adapters/durable-files.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { badRequest, unlessThrown } from '../../../src/base/errors.ts';

export interface Learned {
  /** See NodeReport. */
  readonly cluster: string | null;
  readonly urls: readonly string[];
  /** The CA certificates of each kind of node, as PEM. Null stands for the trust that the operator has given. */
  readonly authorities: readonly (string | null)[];
  /** The pins of all CAs that a node has ever reported. */
  readonly reported: readonly string[];
}

interface Stored extends Learned {
  /** A digest of the pin or the CA file through which the authorities were learned. */
  readonly trust: string;
}

const NOTHING: Learned = { cluster: null, urls: [], authorities: [null], reported: [] };

export class ProxyMemory {
  readonly path: string;
  /** The cluster that the remembered URLs belong to, if the operator's trust has changed since. */
  formerCluster: string | null = null;
  readonly #trust: string;
  readonly #logger: Logger;
  #learned = NOTHING;
  #saving = Promise.resolve();

  /** Each list of URLs has a file of its own. Rejects with BAD_REQUEST. */
  static async open(
    directory: string,
    urls: readonly string[],
    trust: string,
    logger: Logger,
  ): Promise<ProxyMemory> {
    const name = `proxy-${hash('sha256', urls.toSorted().join(' ')).slice(0, 16)}.json`;
    const memory = new ProxyMemory(join(directory, name), hash('sha256', trust), logger);
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await access(directory, constants.W_OK);
      await memory.#load();
    } catch (cause) {
      throw badRequest(`the proxy cannot use ${memory.path}: ${(cause as Error).message}`, {
        cause,
        nextStep: 'Delete the file, or give --data a directory that this user may write to.',
      });
    }
    return memory;
  }

  private constructor(path: string, trust: string, logger: Logger) {
    this.path = path;
    this.#trust = trust;
    this.#logger = logger;
  }

  get learned(): Learned {
    return this.#learned;
  }

  /** Saves the changes in the background. A failure is only logged, because the proxy can serve without the file. */
  update(changes: Partial<Learned>): void {
    const next = { ...this.#learned, ...changes };
    if (JSON.stringify(next) === JSON.stringify(this.#learned)) return;
    this.#learned = next;
    const bytes = Buffer.from(`${JSON.stringify({ ...next, trust: this.#trust } satisfies Stored)}\n`);
    // Several proxies may share the file.
    this.#saving = this.#saving
      .then(() => replaceFile(this.path, bytes, { temporary: `${this.path}.${process.pid}` }))
      .catch((error: unknown) => this.#logger.log('warn', 'could not save the compute nodes', { error }));
  }

  whenSaved(): Promise<void> {
    return this.#saving;
  }

  async #load(): Promise<void> {
    const text = await readFile(this.path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return null;
      throw error;
    });
    if (text === null) return;
    const stored = unlessThrown(() => JSON.parse(text) as Stored | null, null);
    if (!Array.isArray(stored?.urls) || !Array.isArray(stored.authorities)) throw new Error('it is damaged');
    const { cluster, urls, authorities, reported = [], trust } = stored;
    // A new pin or CA file is the operator's word against what was learned.
    this.#learned = trust === this.#trust ? { cluster, urls, authorities, reported } : { ...NOTHING, urls };
    if (trust !== this.#trust) this.formerCluster = cluster;
  }
}
