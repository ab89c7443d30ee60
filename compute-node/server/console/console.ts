/**
 * The console's door: its page and files below `/-/`, and the way there for people who open a volume's address
 * in a browser. Programs get the answers they always got.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { readStaticFiles, type StaticFiles, sendStaticFile } from './static-files.ts';

/** Where a request leads: `volume` null below `/-/`, else what follows the volume's name is `path`. */
export interface Destination {
  readonly volume: string | null;
  readonly path: string;
}

export class Console {
  #files: StaticFiles | null = null;

  /** False: the request is not for the console. */
  answer(request: IncomingMessage, response: ServerResponse, { volume, path }: Destination): boolean {
    if (request.method !== 'GET') return false;
    if (volume === null) return this.#sendFile(request, response);
    if (path !== '' || !isBrowser(request)) return false;
    this.#files ??= readStaticFiles();
    if (this.#files.size === 0) return false;
    redirect(response, `/-/#/${encodeURI(volume)}`);
    return true;
  }

  #sendFile(request: IncomingMessage, response: ServerResponse): boolean {
    const path = (request.url ?? '').replace(/\?.*$/s, '');
    if (path === '/-') {
      redirect(response, '/-/');
      return true;
    }
    if (!path.startsWith('/-/')) return false;
    this.#files ??= readStaticFiles();
    return sendStaticFile(this.#files, path.slice('/-/'.length), request, response);
  }
}

/** They alone ask for pages. */
function isBrowser({ headers }: IncomingMessage): boolean {
  return /\btext\/html\b/.test(headers.accept ?? '');
}

function redirect(response: ServerResponse, location: string): void {
  response.writeHead(302, { location, vary: 'accept', 'content-length': 0 }).end();
}
