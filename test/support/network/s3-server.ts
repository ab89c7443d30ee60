/** A real S3 server on loopback, which checks signatures: SeaweedFS, whose command `weed` must be on the PATH. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { vi } from 'vitest';
import { freePort } from './free-port.ts';
import { eventually } from '../until.ts';

const BUCKET = 'backups';

export const S3_ENVIRONMENT = {
  AWS_ACCESS_KEY_ID: 'tester',
  AWS_SECRET_ACCESS_KEY: 'only-for-this-test',
  AWS_PROFILE: '',
  AWS_SESSION_TOKEN: '',
  // The SDK must never contact anything but this server.
  AWS_EC2_METADATA_DISABLED: 'true',
};

/** CI installs the server, so its absence is a failure there. */
export const hasS3Server = process.env.CI === 'true' || spawnSync('weed', ['version']).status === 0;

export interface S3Server {
  readonly port: number;
  urlOf(prefix: string, bucket?: string): string;
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void;
  stop(): Promise<void>;
}

export async function startS3Server(ownBucket = BUCKET): Promise<S3Server> {
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-s3-'));
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = S3_ENVIRONMENT;
  const identities = [{ name: 'tester', credentials: [{ accessKey, secretKey }], actions: ['Admin'] }];
  await writeFile(join(folder, 's3.json'), JSON.stringify({ identities }));
  const port = await freePort();
  const args = [
    ...[
      'server',
      '-dir=.',
      '-ip=127.0.0.1',
      '-ip.bind=127.0.0.1',
      '-master.telemetry=false',
      '-master.peers=none',
    ],
    ...[
      '-master.volumeSizeLimitMB=64',
      '-volume.max=100',
      '-volume.minFreeSpace=0',
      '-filer.localSocket=filer.sock',
    ],
    ...['-s3', '-s3.config=s3.json', `-s3.port=${port}`, '-s3.port.iceberg=0', '-s3.localSocket=s3.sock'],
  ];
  for (const part of ['master', 'volume', 'filer']) args.push(`-${part}.port=${await freePort()}`);
  for (const part of ['master', 'volume', 'filer', 's3']) args.push(`-${part}.port.grpc=${await freePort()}`);
  const child = spawn('weed', args, { cwd: folder, stdio: 'ignore' });
  await once(child, 'spawn');
  const exited = once(child, 'exit');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
    await rm(folder, { recursive: true, force: true });
  };
  const endpoint = `http://127.0.0.1:${port}`;
  const credentials = { accessKeyId: accessKey, secretAccessKey: secretKey };
  vi.stubEnv('AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED', 'true');
  const client = new S3Client({ endpoint, credentials, region: 'us-east-1', forcePathStyle: true });
  const isReady = async (): Promise<void> => {
    await client.send(new CreateBucketCommand({ Bucket: ownBucket })).catch(() => undefined);
    await client.send(new PutObjectCommand({ Bucket: ownBucket, Key: 'ready', Body: 'yes' }));
  };
  try {
    await eventually(isReady, { interval: 300 });
  } catch (error) {
    await stop();
    throw error;
  } finally {
    client.destroy();
  }
  return {
    port,
    urlOf: (prefix, bucket = ownBucket) => `s3://${bucket}/${prefix}?endpoint=${endpoint}`,
    signal: (signal) => void child.kill(signal),
    stop,
  };
}
