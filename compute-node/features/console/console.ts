/**
 * Serves the console's files under `/-/`, and redirects browsers there from a volume's URL. Other clients are
 * unaffected.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { RequestDestination, ServerPlugin } from '../../server/server-plugin.ts';
import { readStaticFiles, type StaticFiles, sendStaticFile } from './static-files.ts';

export class Console implements ServerPlugin {
  #files: StaticFiles | null = null;

  /** Handles the request, or returns false if it is not for the console. */
  answerPublic(
    request: IncomingMessage,
    response: ServerResponse,
    { volume, path }: RequestDestination,
  ): boolean {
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
