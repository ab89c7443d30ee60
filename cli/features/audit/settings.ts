/** The settings of a compute node's audit log. */
import type { FeatureSettings } from '../../process/feature-settings.ts';
import { byteCount, text, yesOrNo } from '../../process/settings.ts';

export const NODE_SETTINGS: FeatureSettings = {
  before: 'allowOrigin',
  definitions: {
    auditLog: {
      key: 'auditLog',
      placeholder: 'FILE',
      help: 'write an audit log to this file, one JSON object per line',
      parse: text(),
    },
    auditLogBytes: {
      key: 'auditLogBytes',
      placeholder: 'BYTES',
      help: 'size at which the audit log is rotated; nine old files are kept; default 64MiB',
      parse: byteCount(),
    },
    auditStatements: {
      key: 'auditStatements',
      placeholder: 'yes|no',
      help: 'include the SQL text of statements in the audit log; default no',
      parse: yesOrNo(),
    },
  },
};
