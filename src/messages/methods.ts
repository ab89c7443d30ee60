/**
 * This folder holds the TypeScript types of the messages between processes, one file per subject. They mirror
 * proto/tidemark.proto as loaded with camelCase names, longs as numbers, bytes as Uint8Array and absent
 * messages as null. Cores use these types, and src/adapters/grpc transports them. This file lists the
 * methods.
 */
import type {
  BeginBulkLoadReply,
  BeginBulkLoadRequest,
  CheckBulkLoadReply,
  CheckBulkLoadRequest,
  LoadPagesReply,
  LoadPagesRequest,
} from './bulk-load.ts';
import type { HeartbeatReply, HeartbeatRequest } from './heartbeats.ts';
import type {
  ChangedPagesReply,
  ChangedPagesRequest,
  FindCommitReply,
  FindCommitRequest,
  PullHistoryReply,
  PullHistoryRequest,
} from './history.ts';
import type { IdentifyReply, IdentifyRequest } from './identity.ts';
import type { AppendReply, AppendRequest, PullRecordsReply, PullRecordsRequest } from './log.ts';
import type { ExchangeMemoryReply, ExchangeMemoryRequest } from './memory.ts';
import type {
  DigestPagesReply,
  DigestPagesRequest,
  PullPagesReply,
  PullPagesRequest,
  ReadPagesReply,
  ReadPagesRequest,
} from './pages.ts';
import type { PeekReply, PeekRequest } from './peek.ts';
import type {
  RegisterAcceptReply,
  RegisterAcceptRequest,
  RegisterListReply,
  RegisterListRequest,
  RegisterPrepareReply,
  RegisterPrepareRequest,
  RegisterScanReply,
  RegisterScanRequest,
} from './registers.ts';
import type {
  ForgetReply,
  ForgetRequest,
  ReportRetentionReply,
  ReportRetentionRequest,
} from './retention.ts';
import type { SalvageReply, SalvageRequest } from './salvage.ts';
import type { ScrubReply, ScrubRequest } from './scrub.ts';
import type { StatusReply, StatusRequest } from './status.ts';
import type {
  FenceReply,
  FenceRequest,
  InstallReply,
  InstallRequest,
  InventoryReply,
  InventoryRequest,
} from './take-over.ts';

/**
 * Maps each storage node method to its request and reply types. Streams carry the same pairs; the proto
 * describes how their replies are matched to requests.
 */
export interface StorageNodeMethods {
  append: { request: AppendRequest; reply: AppendReply };
  readPages: { request: ReadPagesRequest; reply: ReadPagesReply };
  heartbeat: { request: HeartbeatRequest; reply: HeartbeatReply };
  registerPrepare: { request: RegisterPrepareRequest; reply: RegisterPrepareReply };
  registerAccept: { request: RegisterAcceptRequest; reply: RegisterAcceptReply };
  registerList: { request: RegisterListRequest; reply: RegisterListReply };
  registerScan: { request: RegisterScanRequest; reply: RegisterScanReply };
  peek: { request: PeekRequest; reply: PeekReply };
  fence: { request: FenceRequest; reply: FenceReply };
  inventory: { request: InventoryRequest; reply: InventoryReply };
  install: { request: InstallRequest; reply: InstallReply };
  pullRecords: { request: PullRecordsRequest; reply: PullRecordsReply };
  exchangeMemory: { request: ExchangeMemoryRequest; reply: ExchangeMemoryReply };
  findCommit: { request: FindCommitRequest; reply: FindCommitReply };
  changedPages: { request: ChangedPagesRequest; reply: ChangedPagesReply };
  pullHistory: { request: PullHistoryRequest; reply: PullHistoryReply };
  pullPages: { request: PullPagesRequest; reply: PullPagesReply };
  digestPages: { request: DigestPagesRequest; reply: DigestPagesReply };
  beginBulkLoad: { request: BeginBulkLoadRequest; reply: BeginBulkLoadReply };
  loadPages: { request: LoadPagesRequest; reply: LoadPagesReply };
  checkBulkLoad: { request: CheckBulkLoadRequest; reply: CheckBulkLoadReply };
  salvage: { request: SalvageRequest; reply: SalvageReply };
  scrub: { request: ScrubRequest; reply: ScrubReply };
  reportRetention: { request: ReportRetentionRequest; reply: ReportRetentionReply };
  forget: { request: ForgetRequest; reply: ForgetReply };
  identify: { request: IdentifyRequest; reply: IdentifyReply };
  status: { request: StatusRequest; reply: StatusReply };
}
export type StorageNodeMethod = keyof StorageNodeMethods;

/** The methods carried on long-lived streams. */
export type StreamMethod = 'append' | 'readPages' | 'heartbeat';
export type UnaryMethod = Exclude<StorageNodeMethod, StreamMethod>;

/** The methods whose replies count toward quorums, and so carry a crash vector (crash-vector.ts). */
export const VOTING_METHODS: ReadonlySet<StorageNodeMethod> = new Set([
  'append',
  'heartbeat',
  'registerPrepare',
  'registerAccept',
  'registerScan',
  'peek',
  'fence',
  'inventory',
  'install',
  'reportRetention',
  'forget',
  'status',
]);
