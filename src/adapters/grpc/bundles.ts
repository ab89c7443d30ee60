/**
 * Lets a stream's requests share one gRPC message, and likewise the replies to appends and calls. The first message carries
 * the others, serialized, in its field `more`. Only the transport knows that field.
 */
import { KIB } from '../../base/limits.ts';
import type { Decoded } from './wire.ts';

const MAX_MESSAGES = 64;
/** A larger payload gains nothing from sharing a message. With MAX_MESSAGES, this keeps a bundle near 1 MiB at most. */
export const MAX_BUNDLED_BYTES = 15 * KIB;

interface BundlerOptions {
  readonly serialize: (message: object) => Uint8Array;
  readonly write: (message: object) => void;
  /** Calls `flush` once the messages that are ready together have been added. */
  readonly schedule: (flush: () => void) => void;
}

export class Bundler {
  readonly #options: BundlerOptions;
  #waiting: object[] = [];

  constructor(options: BundlerOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  add(message: object): void {
    const count = this.#waiting.push(message);
    if (count === 1) this.#options.schedule(this.flush);
    else if (count === MAX_MESSAGES) this.flush();
  }

  readonly flush = (): void => {
    if (this.isEmpty) return;
    const [first, ...others] = this.#waiting as [object, ...object[]];
    const { serialize, write } = this.#options;
    this.#waiting = [];
    write(others.length === 0 ? first : { ...first, more: others.map((other) => serialize(other)) });
  };
}

/** Returns the message and those that came with it, in order. */
export function unbundle(message: Decoded, deserialize: (bytes: Buffer) => Decoded): readonly Decoded[] {
  if (!('more' in message)) return [message];
  const messages = [withoutMore(message)];
  for (const bytes of message.more as readonly Buffer[]) messages.push(withoutMore(deserialize(bytes)));
  return messages;
}

function withoutMore(message: Decoded): Decoded {
  if (!('more' in message)) return message;
  const { more: _, ...own } = message;
  return own;
}
