/** All mutants. None is ever removed, so that every rule stays tested. */
import type { Mutant } from './mutant.ts';
import { BACKUP_MUTANTS } from './table/backups.ts';
import { BULK_LOAD_MUTANTS } from './table/bulk-load.ts';
import { ISOLATION_MUTANTS } from './table/isolation.ts';
import { REPLICA_MUTANTS } from './table/read-replicas.ts';
import { CLOCK_MUTANTS } from './table/clocks.ts';
import { CLONE_GROUP_MUTANTS } from './table/clone-groups.ts';
import { CONCURRENT_MUTANTS } from './table/concurrent.ts';
import { CONSOLE_MUTANTS } from './table/console.ts';
import { EXPORT_MUTANTS } from './table/exports.ts';
import { DEPLOYMENT_APPLY_MUTANTS } from './table/deployment-apply.ts';
import { DEPLOYMENT_SWITCH_MUTANTS } from './table/deployment-switch.ts';
import { FORGETTING_MUTANTS } from './table/forgetting.ts';
import { GLOBAL_MUTANTS } from './table/global.ts';
import { MANY_REGION_MUTANTS } from './table/global-many.ts';
import { ERASURE_MUTANTS } from './table/erasure.ts';
import { HANDLE_MUTANTS } from './table/handles.ts';
import { EXTENT_MUTANTS } from './table/extents.ts';
import { ROW_MUTANTS } from './table/rows.ts';
import { LEVELDB_MUTANTS } from './table/leveldb.ts';
import { LEVELS } from './table/levels.ts';
import { MEMBERS } from './table/members.ts';
import { MISS_MUTANTS } from './table/misses.ts';
import { BLOCK_MUTANTS } from './table/blocks.ts';
import { MERGE_MUTANTS } from './table/merges.ts';
import { IMPORTS } from './table/imports.ts';
import { JSON_ROWS } from './table/json-rows.ts';
import { USAGE_MUTANTS } from './table/usage.ts';
import { PREVIEW_MUTANTS } from './table/previews.ts';
import { RAW_INDEX_MUTANTS } from './table/raw-indexes.ts';
import { ONLINE_MIGRATION_MUTANTS } from './table/online-migrations.ts';
import { NAME_MUTANTS } from './table/names.ts';
import { PARTITION_MUTANTS } from './table/partitions.ts';
import { PEERS_MEMORY } from './table/peers-memory.ts';
import { POOL_MUTANTS } from './table/pool.ts';
import { QUORUM_SETS_AND_DAMAGE } from './table/quorum-sets-and-damage.ts';
import { READERS } from './table/readers.ts';
import { READS_AND_HISTORY } from './table/reads-and-history.ts';
import { REGISTERS_AND_LEASES } from './table/registers-and-leases.ts';
import { SEALED_RUN_MUTANTS } from './table/sealed-runs.ts';
import { QUIET_SEGMENTS } from './table/quiet-segments.ts';
import { SHORT_PATH_MUTANTS } from './table/short-path.ts';
import { SLEEP_MUTANTS } from './table/sleep.ts';
import { PROXY_MUTANTS } from './table/proxy.ts';
import { SETTING_MUTANTS } from './table/settings.ts';
import { SPAN_MUTANTS } from './table/spans.ts';
import { STANDING_LEASES } from './table/standing-leases.ts';
import { STORAGE } from './table/storage.ts';
import { METADATA_SEAT_MUTANTS } from './table/metadata-seats.ts';
import { OPERATOR_MUTANTS } from './table/operators.ts';
import { REPAIR_MUTANTS } from './table/repair.ts';
import { REPLACEMENT_MUTANTS } from './table/replacements.ts';
import { PEEK_MUTANTS } from './table/peeks.ts';
import { SALVAGE_MUTANTS } from './table/salvage.ts';
import { TAKE_OVER_MUTANTS } from './table/take-over.ts';
import { TENANT_MUTANTS } from './table/tenants.ts';
import { TIMELINE_MUTANTS } from './table/timelines.ts';
import { WRITE_PATH } from './table/write-path.ts';
import { CUSTOMER_MUTANTS } from './table/customers.ts';
import { TOKEN_MUTANTS } from './table/tokens.ts';
import { SQLITE_VERSION_MUTANTS } from './table/sqlite-versions.ts';

export const MUTANTS: readonly Mutant[] = [
  ...WRITE_PATH,
  ...TAKE_OVER_MUTANTS,
  ...REPLACEMENT_MUTANTS,
  ...PEEK_MUTANTS,
  ...REGISTERS_AND_LEASES,
  ...STANDING_LEASES,
  ...TENANT_MUTANTS,
  ...NAME_MUTANTS,
  ...PARTITION_MUTANTS,
  ...STORAGE,
  ...LEVELDB_MUTANTS,
  ...EXTENT_MUTANTS,
  ...ROW_MUTANTS,
  ...PEERS_MEMORY,
  ...MEMBERS,
  ...METADATA_SEAT_MUTANTS,
  ...OPERATOR_MUTANTS,
  ...REPAIR_MUTANTS,
  ...FORGETTING_MUTANTS,
  ...SLEEP_MUTANTS,
  ...QUIET_SEGMENTS,
  ...READS_AND_HISTORY,
  ...READERS,
  ...IMPORTS,
  ...JSON_ROWS,
  ...POOL_MUTANTS,
  ...ERASURE_MUTANTS,
  ...HANDLE_MUTANTS,
  ...SHORT_PATH_MUTANTS,
  ...SETTING_MUTANTS,
  ...PROXY_MUTANTS,
  ...MISS_MUTANTS,
  ...CONCURRENT_MUTANTS,
  ...CONSOLE_MUTANTS,
  ...TIMELINE_MUTANTS,
  ...CLOCK_MUTANTS,
  ...CLONE_GROUP_MUTANTS,
  ...QUORUM_SETS_AND_DAMAGE,
  ...LEVELS,
  ...SEALED_RUN_MUTANTS,
  ...SPAN_MUTANTS,
  ...REPLICA_MUTANTS,
  ...BULK_LOAD_MUTANTS,
  ...BACKUP_MUTANTS,
  ...SALVAGE_MUTANTS,
  ...DEPLOYMENT_APPLY_MUTANTS,
  ...DEPLOYMENT_SWITCH_MUTANTS,
  ...BLOCK_MUTANTS,
  ...MERGE_MUTANTS,
  ...EXPORT_MUTANTS,
  ...ISOLATION_MUTANTS,
  ...USAGE_MUTANTS,
  ...PREVIEW_MUTANTS,
  ...RAW_INDEX_MUTANTS,
  ...ONLINE_MIGRATION_MUTANTS,
  ...TOKEN_MUTANTS,
  ...CUSTOMER_MUTANTS,
  ...SQLITE_VERSION_MUTANTS,
  ...GLOBAL_MUTANTS,
  ...MANY_REGION_MUTANTS,
];
