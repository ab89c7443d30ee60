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

export class Consumer {
  lsn = 0;
  cursor: string | undefined;
  #response: IncomingMessage | null = null;
  #failure: Error | null = null;

  constructor(target: WsTarget, query: string, onEvent: (event: ChangeEvent) => void = () => {}) {
    this.#read(target, query, onEvent).catch((error: Error) => {
      this.#failure = error;
    });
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
    this.#response?.destroy();
  }

  async #read(
    { httpOrigin, volume }: WsTarget,
    query: string,
    onEvent: (event: ChangeEvent) => void,
  ): Promise<void> {
    const url = `${httpOrigin}/-/volumes/${volume}/changes?${query}`;
    this.#response = (await once(get(url, { agent: false }), 'response'))[0] as IncomingMessage;
    let rest = '';
    for await (const chunk of this.#response.setEncoding('utf8')) {
      const lines = (rest + chunk).split('\n');
      if (this.#response.statusCode !== 200) throw new Error(chunk);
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

/** Returns the position of the volume's newest commit. */
export async function newest(target: WsTarget): Promise<Consumer> {
  const consumer = await new Consumer(target, '').begun();
  consumer.close();
  return consumer;
}
