/**
 * The key with which a compute node signs. It reads its file again only after `--auth-keys` has marked the key as
 * superseded, because the old key's tokens then stay valid. It never signs with a superseded key.
 */
import { ignoring, TidemarkError } from '../../../src/base/errors.ts';
import type { KeySource } from './key-source.ts';
import { readSigningKey, type SigningKey } from './signing-key.ts';
import type { TokenKey } from './token-keys.ts';

const FLAG = '--token-signing-key';

type Source = Pick<KeySource, 'keys' | 'onChange'>;

export class OwnSigningKey implements SigningKey {
  readonly #path: string;
  #key: SigningKey;
  #source: Source | null = null;
  #onReplaced: (key: TokenKey) => void = () => {};
  #isSuperseded = false;

  /** Rejects with BAD_REQUEST. */
  static async open(path: string): Promise<OwnSigningKey> {
    return new OwnSigningKey(path, await readSigningKey(path, FLAG));
  }

  private constructor(path: string, key: SigningKey) {
    this.#path = path;
    this.#key = key;
  }

  get publicKey(): TokenKey {
    return this.#key.publicKey;
  }

  /** This stays true if the key is removed from the source before its successor has arrived. */
  get isSuperseded(): boolean {
    return this.#isSuperseded;
  }

  follow(source: Source, onReplaced: (key: TokenKey) => void): void {
    this.#source = source;
    this.#onReplaced = onReplaced;
    source.onChange(() => void this.refresh());
    this.#readMark();
  }

  /** Takes the successor of a superseded key, if the file has it by now. */
  async refresh(): Promise<void> {
    this.#readMark();
    if (!this.#isSuperseded) return;
    const found = await readSigningKey(this.#path, FLAG).catch(ignoring());
    if (!found || found.publicKey.key.equals(this.publicKey.key)) return;
    this.#key = found;
    this.#isSuperseded = false;
    this.#readMark();
    this.#onReplaced(found.publicKey);
  }

  async sign(claims: Readonly<Record<string, unknown>>): Promise<string> {
    await this.refresh();
    if (!this.#isSuperseded) return this.#key.sign(claims);
    throw new TidemarkError('UNAVAILABLE', "this compute node's signing key has been superseded", {
      nextStep: `Copy the new private key over the file of its ${FLAG}. It needs no restart.`,
    });
  }

  #readMark(): void {
    const listed = this.#source?.keys.filter(({ key }) => key.equals(this.publicKey.key)) ?? [];
    if (listed.length > 0) this.#isSuperseded = listed.some(({ isSuperseded }) => isSuperseded);
  }
}
