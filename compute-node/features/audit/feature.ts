/** Writes what each client does to an audit log. */
import { MIB } from '../../../src/base/limits.ts';
import type { RouteTable } from '../../server/admin/route-table.ts';
import { isSet } from '../../server/config.ts';
import type { ServedFeature } from '../../server/served-feature.ts';
import type { ServerPlugin } from '../../server/server-plugin.ts';
import { AuditLog } from './audit-log.ts';
import { auditing } from './audited-connection.ts';
import { auditObserver } from './audited-requests.ts';

const DEFAULT_AUDIT_LOG_BYTES = 64 * MIB;

declare module '../../server/config.ts' {
  interface FeatureConfig {
    /** The path of the audit log. Auditing is disabled if this is absent. */
    readonly auditLog?: string;
    readonly auditLogBytes?: number;
    /** Includes the text of statements in the audit log. */
    readonly auditStatements?: boolean;
  }
}

export const auditFeature: ServedFeature = {
  name: 'audit',
  needs: [],
  async serve({ config, table }) {
    if (!isSet(config.auditLog)) return {};
    const log = await AuditLog.open({
      path: config.auditLog,
      maxFileBytes: config.auditLogBytes ?? DEFAULT_AUDIT_LOG_BYTES,
      hasTexts: config.auditStatements === true,
      logger: config.logger,
    });
    return {
      ...auditPlugin(log, table),
      close: () => log.close(),
    };
  },
};

export function auditPlugin(log: AuditLog, table: RouteTable): ServerPlugin {
  return { wrapVolumes: (resolve) => auditing(resolve, log), observer: auditObserver(log, table) };
}
