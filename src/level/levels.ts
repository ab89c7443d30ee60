/**
 * A level is the compatibility version that all processes of a cluster share. If you change a stored or
 * transmitted format so that the previous release cannot read it, add a level here, and write the new format
 * only once `ProcessLevel.inForce` has reached that level. Older formats must stay readable forever.
 */
export const LEVELS = {
  /** Everything that the first release writes and sends. */
  first: 1,
  /** Manifests may contain sealed runs (src/timeline/sealed-runs.ts). */
  sealedRuns: 2,
  /** Storage nodes keep the log in a separate store (storage-node/driver/divided-store.ts). */
  dividedStores: 3,
  /** New volumes can be bulk-loaded with pages (compute-node/bulk-load). */
  filling: 4,
  /** Storage nodes store a page of zeros without its bytes (storage-node/core/api/values.ts). */
  zeroPages: 5,
  /** Schemas can use vector functions and indexes (compute-node/engine/worker/vectors). */
  vectors: 5,
  /** Storage nodes return past records for change streams (storage-node/core/pages/history.ts). */
  pullHistory: 5,
  /** A volume's settings may turn on concurrent transactions (src/register/codec.ts). */
  concurrentSetting: 5,
  /** Registers list the transactions of embedded replicas (compute-node/features/embedded-replicas). */
  embeddedReplicas: 5,
  /** A volume's settings may hold a mode (src/register/mode.ts). */
  modes: 5,
  /** Names may be reserved and moved (compute-node/cluster/io/name-moves.ts). */
  deployments: 5,
  /** A manifest may declare the span of a large commit (src/log/span.ts). */
  spans: 6,
  /** A data directory may keep links to tables that are not checked yet (table-links.ts). */
  deferredChecks: 6,
  /** The hard state may hold the scrub's position (storage-node/core/scrub/bookmark.ts). */
  scrubBookmarks: 6,
  /** A volume's settings may hold a maximum size (src/register/codec.ts). */
  maxSize: 6,
  /** A retention value may hold an expiry (compute-node/timelines/clone-expiry.ts). */
  expiry: 6,
  /** Several appends may share a message (src/adapters/grpc/bundles.ts). */
  bundles: 6,
  /** Stores may have had large values in files beside LevelDB (storage-node/old-formats/value-files). */
  valueFiles: 7,
  /** A bulk load may read its pages back before its end (compute-node/bulk-load/group-loader.ts). */
  earlyChecks: 7,
  /** Schemas can use SQLean's functions (compute-node/engine/worker/sqlean). */
  sqlean: 7,
  /** A volume's mode may hold its origin and announce a reset, which every node must heed (compute-node/features/previews). */
  previews: 7,
  /** A global volume's mode may list more than two regions (compute-node/features/global/link/pair-format.ts). */
  manyRegions: 7,
  /** Stored state is laid out for very many volumes (docs/internals/many-volumes.md). */
  manyVolumes: 8,
  /** A volume's settings hold its purpose (src/register/purpose.ts). */
  purposes: 8,
  /** A name may hold its tenant's tokens and restrictions, which every node must heed (src/register/tenant.ts). */
  tenants: 8,
  /** A deployment may record other names for its standby (src/register/deployment.ts). */
  standbyNames: 9,
  /** One call may read several registers, and a fence may read one (src/messages/peek.ts). */
  combinedPeeks: 9,
  /** Storage nodes report one progress number for their quiet segments (storage-node/core/segment/quiet-segments.ts). */
  quietSegments: 9,
  /** A heartbeat may carry VDL notices (src/messages/heartbeats.ts). */
  vdlNotices: 9,
  /** The appends of a train are packed into one message (src/adapters/grpc/packed-appends.ts). */
  trains: 9,
  /** Backups record tenants, which every node must keep current (compute-node/features/backup/archive/tenant-record.ts). */
  tenantRecords: 9,
  /** Page images may be compressed (src/log/packed-images.ts). */
  packedImages: 10,
  /** Storage nodes keep bulk data in extents, and exchange it in blocks of rows (storage-node/adapters/extents). */
  extents: 10,
  /** The cluster's metadata may move, and nodes may be lost, vacated or removed (src/register/metadata.ts). */
  selfRepair: 10,
  /** Processes tell their cluster from its copies (docs/adr/0019-a-copy-is-another-cluster.md). */
  copies: 11,
  /** A storage node copies the metadata before it gets a seat (storage-node/core/registers/seat-copy.ts). */
  seatLearners: 11,
  /** A cluster and its copies keep their backups apart (src/backup/lineage.ts). */
  backupLineages: 11,
  /** A page's history may have gaps where undone records have expired (storage-node/core/pages/needs.ts). */
  undoneHistory: 11,
  /** Many runs or pins are stored as packed lists (src/register/packed-list.ts). */
  packedLists: 11,
} as const satisfies Readonly<Record<string, number>>;

export const FIRST_LEVEL: number = LEVELS.first;
/**
 * Every process begins at this level, and a peer must support it. It is the highest level of the previous release. The
 * data of every lower level still opens.
 */
export const OLDEST_PEER_LEVEL: number = 11;
/** The highest level that this build supports. */
export const HIGHEST_LEVEL: number = 11;
