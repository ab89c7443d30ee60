/** Reads `--peer-region-token-file`: one token for all regions, or a line `REGION TOKEN` for each. */
import { readFileSync } from 'node:fs';
import { badRequest, type TidemarkError } from '../../../../src/base/errors.ts';

const MAX_AGE_MS = 1_000;

export class RegionTokens {
  readonly #path: string;
  readonly #regions: readonly string[];
  #tokens: ReadonlyMap<string, string>;
  #readAtMs = performance.now();

  /** Throws BAD_REQUEST if the file cannot be read, or lacks the token of one of the regions. */
  constructor(path: string, regions: readonly string[]) {
    this.#path = path;
    this.#regions = regions;
    this.#tokens = this.#read();
  }

  of(region: string): string {
    const atMs = performance.now();
    if (atMs - this.#readAtMs >= MAX_AGE_MS) {
      this.#readAtMs = atMs;
      try {
        this.#tokens = this.#read();
      } catch {
        // The file may be in the middle of being replaced.
      }
    }
    return this.#tokens.get(region) as string;
  }

  #read(): ReadonlyMap<string, string> {
    const text = readText(this.#path).trim();
    if (/^[!-~]+$/.test(text)) return new Map(this.#regions.map((region) => [region, text]));
    const tokens = new Map<string, string>();
    for (const line of text.split(/\s*[\r\n]\s*/)) {
      const [, region, token] = /^([a-z0-9-]+)\s+([!-~]+)$/.exec(line) ?? [];
      if (region === undefined || token === undefined || tokens.has(region))
        throw this.#invalid(
          'must contain one token and nothing else, or one line "REGION TOKEN" for each region',
        );
      tokens.set(region, token);
    }
    const missing = this.#regions.find((region) => !tokens.has(region));
    if (missing !== undefined) throw this.#invalid(`has no token for region '${missing}'`);
    return tokens;
  }

  #invalid(why: string): TidemarkError {
    return badRequest(`${this.#path} ${why} (--peer-region-token-file)`);
  }
}

function readText(path: string): string {
  try {
    const bytes = readFileSync(path);
    // Windows PowerShell saves a command's output as UTF-16.
    return bytes.toString(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf16le' : 'utf8');
  } catch (cause) {
    throw badRequest(`cannot read --peer-region-token-file: ${(cause as Error).message}`, { cause });
  }
}
