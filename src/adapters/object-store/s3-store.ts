/**
 * Stores objects in S3 or an S3-compatible store. It uses only PUT, GET, DELETE and listings, which all such
 * stores support. Credentials come from the same sources as for the AWS tools.
 */
import { createHash, getFips } from 'node:crypto';
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsCommand,
  type ListObjectsOutput,
  ListObjectsV2Command,
  type ListObjectsV2Output,
  PutObjectCommand,
  type PutObjectRequest,
  S3Client,
} from '@aws-sdk/client-s3';
import { TidemarkError } from '../../base/errors.ts';
import type { FolderListing, ObjectStore } from '../../env/object-store.ts';
import { regionOfProfile } from './aws-profile.ts';
import type { BucketLocation } from './location.ts';

const CONNECT_TIMEOUT_MS = 5_000;
const SILENCE_TIMEOUT_MS = 15_000;
/** The callers limit their requests. A wait for one of the SDK's 50 sockets would count against the connect timeout. */
const AGENT = { maxSockets: Number.POSITIVE_INFINITY };
/** Bounds a call to a very slow store. It allows the largest transaction at half a megabyte per second. */
const CALL_TIMEOUT_MS = 600_000;
/** AWS redirects from this region to the bucket's own, and most other stores accept any region. */
const DEFAULT_REGION = 'us-east-1';

const CREDENTIALS = 'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, for this process.';
const NEXT_STEPS: Readonly<Record<string, string>> = {
  CredentialsProviderError: CREDENTIALS,
  InvalidAccessKeyId: CREDENTIALS,
  SignatureDoesNotMatch: CREDENTIALS,
  AccessDenied: 'Grant these credentials s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket.',
  NoSuchBucket: 'Create the bucket, or check its name.',
};

interface KeyRange {
  readonly prefix: string;
  /** The key after which the listing begins. */
  readonly start: string | undefined;
}

interface ListingPage {
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
  readonly isTruncated: boolean;
  /** Where the next page begins. */
  readonly next: string | undefined;
}

export class S3Store implements ObjectStore {
  readonly url: string;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #client: S3Client;

  constructor({ url, bucket, prefix, ...where }: BucketLocation) {
    const { env } = process;
    const endpoint = where.endpoint ?? (env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL);
    // This warning concerns future SDK versions, and would break up the JSON log lines.
    env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
    this.url = url;
    this.#bucket = bucket;
    this.#prefix = prefix;
    this.#client = new S3Client({
      ...(endpoint ? { endpoint } : { followRegionRedirects: true }),
      forcePathStyle: where.addressing === null ? Boolean(endpoint) : where.addressing === 'path',
      region:
        where.region ?? (env.AWS_REGION || env.AWS_DEFAULT_REGION || regionOfProfile(env) || DEFAULT_REGION),
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      requestHandler: {
        connectionTimeout: CONNECT_TIMEOUT_MS,
        socketTimeout: SILENCE_TIMEOUT_MS,
        httpAgent: AGENT,
        httpsAgent: AGENT,
      },
    });
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    // Buckets with Object Lock reject uploads without a checksum. Every store supports Content-MD5.
    const command = new PutObjectCommand({ ...this.#object(key), Body: bytes, ...checksumOf(bytes) });
    await this.#call('written to', (limit) => this.#client.send(command, limit));
  }

  get(key: string): Promise<Uint8Array | null> {
    return this.#call('read', async (limit) => {
      try {
        const { Body } = await this.#client.send(new GetObjectCommand(this.#object(key)), limit);
        return (await Body?.transformToByteArray()) ?? new Uint8Array(0);
      } catch (error) {
        if ((error as Error).name === 'NoSuchKey') return null;
        throw error;
      }
    });
  }

  async list(folder: string, after?: string): Promise<FolderListing> {
    const { Key: prefix } = this.#object(`${folder}/`);
    const range = { prefix, start: after === undefined ? undefined : prefix + after };
    // Some stores answer ListObjectsV2 as if it were the first version, which has no continuation tokens.
    const listing = (await this.#listAll(range, 2)) ?? (await this.#listAll(range, 1));
    if (listing !== null) return listing;
    throw new TidemarkError(
      'UNAVAILABLE',
      `the store at ${this.url} returned an incomplete listing of ${folder}`,
      {
        nextStep: 'Check that the store, and any proxy in front of it, supports paginated listings.',
      },
    );
  }

  async delete(key: string): Promise<void> {
    await this.#call('cleared', (limit) =>
      this.#client.send(new DeleteObjectCommand(this.#object(key)), limit).catch((error: Error) => {
        // Google Cloud Storage answers 404 where S3 answers 204.
        if (error.name !== 'NoSuchKey' && error.name !== 'NotFound') throw error;
      }),
    );
  }

  close(): void {
    this.#client.destroy();
  }

  /** Lists all pages. Returns null if the store truncated the listing and gave no way to continue it. */
  async #listAll(range: KeyRange, version: 1 | 2): Promise<FolderListing | null> {
    const { prefix } = range;
    const objects = new Set<string>();
    const folders = new Set<string>();
    const cursors = new Set<string>();
    let cursor: string | undefined;
    for (;;) {
      const page = await this.#listPage(range, version, cursor);
      for (const key of page.keys) objects.add(key.slice(prefix.length));
      for (const key of page.prefixes) folders.add(key.slice(prefix.length, -1));
      if (!page.isTruncated) return { objects: [...objects], folders: [...folders] };
      cursor = page.next;
      if (!cursor || cursors.has(cursor)) return null;
      cursors.add(cursor);
    }
  }

  async #listPage(
    { prefix: Prefix, start }: KeyRange,
    version: 1 | 2,
    cursor: string | undefined,
  ): Promise<ListingPage> {
    const input = { Bucket: this.#bucket, Prefix, Delimiter: '/' };
    const page = await this.#call<ListObjectsOutput & ListObjectsV2Output>('read', (limit) =>
      version === 2
        ? this.#client.send(
            new ListObjectsV2Command({ ...input, StartAfter: start, ContinuationToken: cursor }),
            limit,
          )
        : this.#client.send(new ListObjectsCommand({ ...input, Marker: cursor ?? start }), limit),
    );
    const keys = (page.Contents ?? []).map(({ Key = '' }) => Key);
    const prefixes = (page.CommonPrefixes ?? []).map(({ Prefix: key = '' }) => key);
    const next =
      version === 2 ? page.NextContinuationToken : page.NextMarker || [...keys, ...prefixes].sort().at(-1);
    return { keys, prefixes, next, isTruncated: page.IsTruncated === true || !!page.NextContinuationToken };
  }

  #object(key: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + key };
  }

  async #call<T>(how: string, act: (limit: { readonly abortSignal: AbortSignal }) => Promise<T>): Promise<T> {
    const limit = new AbortController();
    const timer = setTimeout(() => limit.abort(), CALL_TIMEOUT_MS).unref();
    try {
      return await act({ abortSignal: limit.signal });
    } catch (cause) {
      const { name, message, code } = cause as NodeJS.ErrnoException;
      const why = message.split('\n')[0] || (code ?? name);
      throw new TidemarkError('UNAVAILABLE', `the backup in ${this.url} cannot be ${how}: ${why}`, {
        cause,
        nextStep:
          NEXT_STEPS[name] ??
          'Check that the store is running, has free space, and is reachable from this machine.',
      });
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Node.js has no MD5 in FIPS mode. */
function checksumOf(bytes: Uint8Array): Pick<PutObjectRequest, 'ContentMD5' | 'ChecksumSHA256'> {
  const digest = (algorithm: string): string => createHash(algorithm).update(bytes).digest('base64');
  return getFips() === 1 ? { ChecksumSHA256: digest('sha256') } : { ContentMD5: digest('md5') };
}
