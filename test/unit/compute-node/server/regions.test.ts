/** The frames between regions, and the settings that name regions. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { COPY_FRAME } from '../../../../compute-node/features/global/link/messages.ts';
import { checkRegions, parsePeerRegions } from '../../../../compute-node/features/global/server/config.ts';
import { RegionTokens } from '../../../../compute-node/features/global/server/tokens.ts';
import { encodeFrame, readFrames } from '../../../../compute-node/features/global/server/wire.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';

const PAGES = { kind: 'pages', pages: [3], bytes: Buffer.alloc(PAGE_SIZE_BYTES, 7) };
const STREAM = Buffer.concat([encodeFrame(PAGES), encodeFrame({ kind: 'end' })]);

function decoded(chunks: Iterable<Uint8Array>): Promise<unknown[]> {
  return Readable.from(readFrames(Readable.from(chunks), COPY_FRAME)).toArray();
}

describe('frames between regions', () => {
  it.each([5, 4_100, STREAM.length])('survive chunks of %i bytes', async (size) => {
    const chunks = Array.from({ length: Math.ceil(STREAM.length / size) }, (_, i) =>
      STREAM.subarray(i * size, (i + 1) * size),
    );
    expect(await decoded(chunks)).toEqual([PAGES, { kind: 'end' }]);
  });

  it('are refused if they are cut short', async () => {
    await expect(decoded([STREAM.subarray(0, -1)])).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });

  it('are refused if they do not fit the schema', async () => {
    await expect(decoded([encodeFrame({ ...PAGES, pages: [3, 4] })])).rejects.toMatchObject({
      code: 'BAD_REQUEST',
    });
  });

  it('are refused before their bytes are read if they are too large', async () => {
    let chunks = 0;
    async function* endless(): AsyncGenerator<Uint8Array> {
      for (; chunks < 10; chunks += 1) yield Buffer.alloc(8, 0xff);
    }
    await expect(readFrames(endless(), COPY_FRAME).next()).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    expect(chunks).toBe(0);
  });
});

describe('the settings of regions', () => {
  it('list several addresses of one region', () => {
    expect(parsePeerRegions('eu=https://a.example.com:8080/, eu=http://[::1]:1')).toEqual([
      { name: 'eu', url: 'https://a.example.com:8080' },
      { name: 'eu', url: 'http://[::1]:1' },
    ]);
  });

  it.each(['eu', 'EU=https://a', 'eu=ftp://a', 'eu=https://a/path', 'eu=https://user:secret@a'])(
    'refuse %s',
    (text) => {
      expect(() => parsePeerRegions(text)).toThrow(/is not/);
    },
  );

  it('refuse a peer without an own region, or with its name', () => {
    const peerRegion = parsePeerRegions('eu=https://a.example.com');
    expect(() => checkRegions({ peerRegion })).toThrow(/needs --region/);
    expect(() => checkRegions({ region: 'eu', peerRegion })).toThrow(/the region of this cluster/);
  });

  it('warn of plain HTTP beyond this machine', () => {
    const warningFor = (text: string) => checkRegions({ region: 'us', peerRegion: parsePeerRegions(text) });
    expect(warningFor('eu=http://a.example.com')).toMatch(/without TLS/);
    expect(warningFor('eu=http://127.0.0.1:1,eu=http://[::1]:1,eu=https://a.example.com')).toBeNull();
  });
});

describe('the file of tokens', () => {
  function tokensIn(content: string | Buffer): string[] {
    const folder = mkdtempSync(join(tmpdir(), 'tidemark-tokens-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, 'tokens'), content);
    const tokens = new RegionTokens(join(folder, 'tokens'), ['eu', 'asia']);
    return [tokens.of('eu'), tokens.of('asia')];
  }

  it('gives a single token to every region', () => {
    expect(tokensIn('eu=a.b\n')).toEqual(['eu=a.b', 'eu=a.b']);
  });

  it.each(['utf8', 'utf16le'] as const)(
    'gives each region its own, as an editor saves them in %s',
    (encoding) => {
      expect(tokensIn(Buffer.from('\uFEFFasia\ttwo \r\n\r\n eu  one\r\n', encoding))).toEqual(['one', 'two']);
    },
  );

  it.each([
    ['eu one', /no token for region 'asia'/],
    ['one\ntwo', /one line "REGION TOKEN"/],
    ['eu one\neu two\nasia three', /one line "REGION TOKEN"/],
    ['', /must contain one token/],
  ])('is refused with %j', (content, message) => {
    expect(() => tokensIn(content)).toThrow(message);
  });
});
