/**
 * Manages a running node's master keys. The newest one wraps the data directory's key, even if it is added
 * while the node runs. The node then no longer needs the older ones.
 */
import { type KeySource, readMasterKeys } from '../src/adapters/encryption/key-source.ts';
import type { MasterKeys } from '../src/adapters/encryption/master-keys.ts';
import type { Logger } from '../src/adapters/logger.ts';
import { type FileWatch, watchFiles } from '../src/adapters/watched-files.ts';
import type { DataDirectory } from './adapters/data-directory.ts';
import { isWrappedBy, writeKey } from './adapters/directory-keys.ts';

export class KeyManager {
  readonly #directory: DataDirectory;
  readonly #logger: Logger;
  #masterKey = '';
  #watch: FileWatch | null = null;

  private constructor(directory: DataDirectory, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  /** `keys` were already read from `source` and open the directory, which this process has locked. */
  static async start(
    directory: DataDirectory,
    { source, keys }: { readonly source: KeySource; readonly keys: MasterKeys },
    logger: Logger,
  ): Promise<KeyManager> {
    const keyManager = new KeyManager(directory, logger);
    await keyManager.#take(keys);
    if (source.kind === 'file') {
      keyManager.#watch = watchFiles([source.path], () => keyManager.#reload(source));
    }
    return keyManager;
  }

  /** The id of the master key that the directory needs, or empty if it is not encrypted. */
  get masterKey(): string {
    return this.#masterKey;
  }

  stop(): void {
    this.#watch?.stop();
  }

  async #reload(source: KeySource): Promise<void> {
    try {
      await this.#take(await readMasterKeys(source));
    } catch (error) {
      this.#logger.log('warn', 'could not switch to the new master key: the previous key remains in use', {
        error: error as Error,
      });
    }
  }

  async #take(keys: MasterKeys): Promise<void> {
    const { path, vault } = this.#directory;
    const { id } = keys.newest;
    if (vault === null) {
      this.#logger.log(
        'warn',
        'a master key was provided, but the data directory was created without one: it is not encrypted',
        {
          directory: path,
          nextStep:
            'Stop this storage node, empty the directory, and restart the node; it will recover its data from its peers.',
        },
      );
      return;
    }
    if (!(await isWrappedBy(path, id))) {
      await writeKey(path, vault, keys);
      this.#logger.log('info', 'the data directory has a new master key', { masterKey: id });
    }
    this.#masterKey = id;
  }
}
