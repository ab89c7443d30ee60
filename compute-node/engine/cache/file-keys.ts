/**
 * Decides how cache files are encrypted. They are plaintext only while the storage nodes are known not to encrypt. Each
 * file's key is derived from its salt and a secret: the newest master key if the compute node has one, and otherwise a
 * random secret that ends with the process.
 */
import { hkdfSync, randomBytes } from 'node:crypto';
import { KEY_BYTES, type MasterKey, masterKey } from '../../../src/adapters/encryption/master-keys.ts';
import { FILE_KEY_BYTES } from './file-index.ts';

export interface KeyOrigins {
  /** Rejects if no storage node responds. */
  isStoragePlain(): Promise<boolean>;
  /** Resolves with the newest master key, or with null if the compute node has none. */
  loadMasterKey(): Promise<MasterKey | null>;
}

export class FileKeys {
  readonly #origins: KeyOrigins;
  readonly #ownSecret = masterKey(randomBytes(KEY_BYTES));
  #secret: Promise<MasterKey> | null = null;
  #isPlain: Promise<boolean> | null = null;

  constructor(origins: KeyOrigins) {
    this.#origins = origins;
  }

  /** Returns the id of the secret for a new file, or null for plaintext. */
  async secretId(): Promise<string | null> {
    this.#isPlain ??= this.#origins.isStoragePlain().catch(() => false);
    return (await this.#isPlain) ? null : (await this.#loadSecret()).id;
  }

  /** Asks the storage nodes again, because encrypted ones can replace the others. */
  async refresh(): Promise<void> {
    const isPlain = await this.#origins.isStoragePlain().catch(() => null);
    if (isPlain !== null) this.#isPlain = Promise.resolve(isPlain);
  }

  /** Returns true if a file with this secret can be read, and may be written to. */
  async accepts(secretId: string | null): Promise<boolean> {
    return secretId === (secretId === null ? await this.secretId() : (await this.#loadSecret()).id);
  }

  /** Returns true if the next process can read a file with this secret. */
  outlivesProcess(secretId: string | null): boolean {
    return secretId !== this.#ownSecret.id;
  }

  async keyOf(salt: string): Promise<Uint8Array> {
    const { bytes } = await this.#loadSecret();
    return new Uint8Array(hkdfSync('sha256', bytes, salt, 'tidemark cache file', FILE_KEY_BYTES));
  }

  #loadSecret(): Promise<MasterKey> {
    this.#secret ??= this.#origins.loadMasterKey().then((key) => key ?? this.#ownSecret);
    return this.#secret;
  }
}
