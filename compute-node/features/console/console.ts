/**
 * Serves the console's files under `/-/`, and redirects browsers there from a volume's URL. Other clients are
 * unaffected.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { readStaticFiles, type StaticFiles, sendStaticFile } from './static-files.ts';

/** A request's target. `volume` is null under `/-/`; otherwise `path` is what follows the volume's name. */
interface Destination {
  readonly volume: string | null;
  readonly path: string;
}

export class Console {
  #files: StaticFiles | null = null;

  /** Handles the request, or returns false if it is not for the console. */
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

/** Only browsers request HTML. */
function isBrowser({ headers }: IncomingMessage): boolean {
  return /\btext\/html\b/.test(headers.accept ?? '');
}

function redirect(response: ServerResponse, location: string): void {
  response.writeHead(302, { location, vary: 'accept', 'content-length': 0 }).end();
}
