/** The cluster name, which storage nodes and compute nodes share. */
import { text } from './settings.ts';

export const CLUSTER_NAME_SETTINGS = {
  clusterName: {
    key: 'clusterName',
    placeholder: 'NAME',
    help: 'refuse processes that were given another name, such as those of a copy of this cluster; default: none',
    parse: text(),
  },
} as const;
