/**
 * Serves a SQL worker's page requests from the volume. Responses use a separate port, so that a worker that
 * is blocked inside a statement can receive them.
 */
import type { MessagePort } from 'node:worker_threads';
import { isTidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { type Lsn, toPageNumber } from '../../src/log/lsn.ts';
import type { PageVersion } from '../../src/messages/pages.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import type { SharedState } from './shared-state.ts';
import type { PageResponse } from './worker-messages.ts';

export class PageService {
  readonly #volume: VolumeLog;
  readonly #port: MessagePort;
  readonly #shared: SharedState;

  constructor(volume: VolumeLog, port: MessagePort, shared: SharedState) {
    this.#volume = volume;
    this.#port = port;
    this.#shared = shared;
  }

  async serve(request: number, at: Lsn, pages: readonly number[]): Promise<void> {
    let response: PageResponse;
    try {
      response = pack(request, at, pages, await this.#volume.readPages(at, pages.map(toPageNumber)));
    } catch (error) {
      const code = isTidemarkError(error) ? error.code : 'INTERNAL';
      const message = error instanceof Error ? error.message : String(error);
      response = { request, error: { code, message: `a page could not be read from storage: ${message}` } };
    }
    this.#port.postMessage(response, response.error === null ? [response.data.buffer] : []);
    this.#shared.announcePageResponse();
  }
}

function pack(
  request: number,
  at: Lsn,
  pages: readonly number[],
  versions: readonly PageVersion[],
): PageResponse {
  const lsns: number[] = [];
  const data = new Uint8Array(versions.reduce((sum, v) => sum + (v.lsn === 0 ? 0 : PAGE_SIZE_BYTES), 0));
  let offset = 0;
  for (const version of versions) {
    lsns.push(version.lsn);
    if (version.lsn === 0) continue;
    data.set(version.data, offset);
    offset += PAGE_SIZE_BYTES;
  }
  return { request, error: null, at, pages, lsns, data };
}
