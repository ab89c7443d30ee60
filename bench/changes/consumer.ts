/** The benchmark's client of a change stream. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChangeEvent } from '../../compute-node/features/changes/format/events.ts';
import type { WsTarget } from '../drivers/ws.ts';

/** By this time, the storage nodes have turned the last records into page history. */
export const COALESCED_MS = 3_000;
const POLL_MS = 5;
const WAIT_TIMEOUT_MS = 300_000;

/** Reads a stream, and resumes it from its cursor when the connection breaks. */
export class Consumer {
  lsn = 0;
  cursor: string | undefined;
  #response: IncomingMessage | null = null;
  #isClosed = false;
  #failure: Error | null = null;

  /** `onEvent` gets every event, and null when the events since the last cursor must be discarded. */
  constructor(target: WsTarget, query: string, onEvent: (event: ChangeEvent | null) => void = () => {}) {
    void (async () => {
      while (!this.#isClosed && this.#failure === null) {
        await this.#read(target, this.cursor === undefined ? query : `from=${this.cursor}`, onEvent).catch(
          () => {},
        );
        onEvent(null);
        await sleep(50);
      }
    })();
  }

  async until(isReached: () => boolean): Promise<this> {
    for (const endMs = performance.now() + WAIT_TIMEOUT_MS; !isReached(); await sleep(POLL_MS)) {
      if (this.#failure !== null) throw this.#failure;
      if (performance.now() > endMs) throw new Error(`the change stream stays at ${this.cursor}`);
    }
    return this;
  }

  begun(): Promise<this> {
    return this.until(() => this.cursor !== undefined);
  }

  close(): void {
    this.#isClosed = true;
    this.#response?.destroy();
  }

  async #read(target: WsTarget, query: string, onEvent: (event: ChangeEvent) => void): Promise<void> {
    this.#response = await requestChanges(target, query);
    if (this.#isClosed) return this.close();
    let rest = '';
    for await (const chunk of this.#response.setEncoding('utf8')) {
      const lines = (rest + chunk).split('\n');
      if ((this.#response.statusCode ?? 0) < 500 && this.#response.statusCode !== 200)
        this.#failure = new Error(chunk);
      rest = lines.pop() ?? '';
      for (const line of lines) {
        const event = JSON.parse(line) as ChangeEvent;
        onEvent(event);
        if (event.kind !== 'commit' && event.kind !== 'heartbeat') continue;
        this.lsn = event.lsn;
        this.cursor = event.cursor;
      }
    }
  }
}

export async function requestChanges(
  { httpOrigin, volume }: WsTarget,
  query: string,
): Promise<IncomingMessage> {
  const [response] = await once(
    get(`${httpOrigin}/-/volumes/${volume}/changes?${query}`, { agent: false }),
    'response',
  );
  return (response as IncomingMessage).on('error', () => {});
}

/** Returns the position of the volume's newest commit. */
export async function newest(target: WsTarget): Promise<Consumer> {
  const consumer = await new Consumer(target, '').begun();
  consumer.close();
  return consumer;
}
