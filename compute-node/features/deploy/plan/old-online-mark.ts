/**
 * Releases 0.6.0 to 0.9.0 add this name to the own tables of an online migration, in requests and in stored rules. No
 * table has it.
 */
export const ONLINE_MARK = '(this online migration needs compute nodes newer than 0.5.0)';
