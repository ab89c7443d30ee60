/**
 * A Rust program with the version of the packages for JavaScript and Python sends the same requests as they do, until
 * its `transaction()` leaves the setting in `base_url` behind. That call is refused while a client with the same
 * address, token and volume keeps a setting.
 */
import type { IncomingMessage } from 'node:http';
import { BoundedMap } from '../../../src/base/bounded-map.ts';
import { SessionError } from '../../session/errors.ts';
import type { NativeClient } from './native-client.ts';
import type { ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

/** The client ends every other BEGIN with a semicolon. */
const OWN_BEGIN = /^BEGIN (?:DEFERRED|IMMEDIATE|EXCLUSIVE)$/;
/** A program keeps a setting mostly for one migration, so few do at a time. */
const MAX_CLIENTS = 10_000;

const keeping = new WeakMap<ServerContext, BoundedMap<string, true>>();

export class RustTransactions {
  readonly #clients: BoundedMap<string, true>;
  readonly #key: string;
  readonly #client: NativeClient;
  readonly #isDeclared: boolean;

  constructor(context: ServerContext, call: VolumeCall, { socket }: IncomingMessage, client: NativeClient) {
    this.#clients = keeping.getOrInsertComputed(context, () => new BoundedMap(MAX_CLIENTS));
    this.#key = `${socket.remoteAddress} ${call.volume} ${call.caller.subject}`;
    this.#client = client;
    this.#isDeclared = call.settings?.has('foreign_keys') === true;
  }

  /** Returns the error for a request with these statements, or null if it may run. */
  refusalOf([first = '']: readonly string[]): SessionError | null {
    const { isGo, mayKeep } = this.#client;
    if (isGo || !mayKeep || this.#isDeclared || !OWN_BEGIN.test(first) || !this.#clients.has(this.#key))
      return null;
    return new SessionError(
      'BAD_REQUEST',
      'transaction() would run without the PRAGMA foreign_keys that a connection of this program has set',
      "add ~foreign_keys=off or ~foreign_keys=on to the volume's name in the URL",
    );
  }

  /** Records the settings that the response leaves to `base_url`. */
  noteKept({ isGo, kept }: NativeClient): void {
    if (!isGo && kept.size > 0) this.#clients.set(this.#key, true);
    else if (!isGo && this.#client.kept.size > 0) this.#clients.delete(this.#key);
  }
}
