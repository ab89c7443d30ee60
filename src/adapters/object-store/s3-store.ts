/**
 * Objects in a bucket of S3, or of any store that speaks its protocol: plain PUT, GET, DELETE and listings,
 * nothing that only some of them have. Credentials come from where AWS's tools find them.
 */
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import { TidemarkError } from '../../base/errors.ts';
import type { FolderListing, ObjectStore } from '../../env/object-store.ts';
import type { BucketLocation } from './location.ts';

const CONNECT_TIMEOUT_MS = 5_000;
const SILENCE_TIMEOUT_MS = 15_000;
/** For a store that trickles: enough for the largest transaction at half a megabyte a second. */
const CALL_TIMEOUT_MS = 600_000;
/** AWS leads on from there to the bucket's own, and most other stores take any. */
const DEFAULT_REGION = 'us-east-1';

const CREDENTIALS = 'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, for this process.';
const NEXT_STEPS: Readonly<Record<string, string>> = {
  CredentialsProviderError: CREDENTIALS,
  InvalidAccessKeyId: CREDENTIALS,
  SignatureDoesNotMatch: CREDENTIALS,
  AccessDenied: 'Allow these credentials s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket.',
  NoSuchBucket: 'Create the bucket, or check its name.',
};

export class S3Store implements ObjectStore {
  readonly url: string;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #client: S3Client;

  constructor({ url, bucket, prefix, ...where }: BucketLocation) {
    const { env } = process;
    const endpoint = where.endpoint ?? (env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL);
    // It is about later versions of the library, and would stand among lines of JSON.
    env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
    this.url = url;
    this.#bucket = bucket;
    this.#prefix = prefix;
    this.#client = new S3Client({
      ...(endpoint ? { endpoint, forcePathStyle: true } : { followRegionRedirects: true }),
      region: where.region ?? (env.AWS_REGION || env.AWS_DEFAULT_REGION || DEFAULT_REGION),
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      requestHandler: { connectionTimeout: CONNECT_TIMEOUT_MS, socketTimeout: SILENCE_TIMEOUT_MS },
    });
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const command = new PutObjectCommand({ ...this.#object(key), Body: bytes });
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

  async list(folder: string): Promise<FolderListing> {
    const { Bucket, Key: Prefix } = this.#object(`${folder}/`);
    const objects: string[] = [];
    const folders: string[] = [];
    let ContinuationToken: string | undefined;
    do {
      const command = new ListObjectsV2Command({ Bucket, Prefix, Delimiter: '/', ContinuationToken });
      const page = await this.#call('read', (limit) => this.#client.send(command, limit));
      for (const { Key = '' } of page.Contents ?? []) objects.push(Key.slice(Prefix.length));
      for (const { Prefix: key = '' } of page.CommonPrefixes ?? [])
        folders.push(key.slice(Prefix.length, -1));
      ContinuationToken = page.NextContinuationToken;
    } while (ContinuationToken);
    return { objects, folders };
  }

  async delete(key: string): Promise<void> {
    await this.#call('cleared', (limit) =>
      this.#client.send(new DeleteObjectCommand(this.#object(key)), limit),
    );
  }

  close(): void {
    this.#client.destroy();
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
        nextStep: NEXT_STEPS[name] ?? 'Check that the store runs, has room, and is reached from here.',
      });
    } finally {
      clearTimeout(timer);
    }
  }
}
