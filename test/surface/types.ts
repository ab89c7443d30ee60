/**
 * Checks that applications written against a release's types still compile: their arguments are accepted, and
 * their results keep their types. Nothing runs here; `npm run typecheck` fails if this does not hold.
 */
import type * as today from '../../client/open.ts';
import type * as fifth from './fifth-release.d.ts';
import type * as first from './first-release.d.ts';
import type * as fourth from './fourth-release.d.ts';
import type * as second from './second-release.d.ts';
import type * as sixth from './sixth-release.d.ts';
import type * as third from './third-release.d.ts';

/** Does not compile unless every Given is a Wanted. */
type Fits<Given extends Wanted, Wanted> = [Given, Wanted];

/** The types that applications pass in. */
export type Taken = [
  Fits<first.OpenConfig, today.OpenConfig>,
  Fits<first.StorageNodeAddress, today.StorageNodeAddress>,
  Fits<first.VolumeOptions, today.VolumeOptions>,
  // A removed field would still be accepted, but do nothing, so compare the keys too.
  Fits<keyof first.OpenConfig, keyof today.OpenConfig>,
  Fits<keyof first.StorageNodeAddress, keyof today.StorageNodeAddress>,
  Fits<keyof first.VolumeOptions, keyof today.VolumeOptions>,
  Fits<first.InStatement, today.InStatement>,
  Fits<first.InArgs, today.InArgs>,
  Fits<first.InValue, today.InValue>,
  Fits<first.IntMode, today.IntMode>,
  Fits<first.TransactionMode, today.TransactionMode>,
];

/** The types that applications receive. */
export type Given = [
  Fits<today.Client, first.Client>,
  Fits<today.Transaction, first.Transaction>,
  Fits<today.ResultSet, first.ResultSet>,
  Fits<today.Row, first.Row>,
  Fits<today.Value, first.Value>,
  Fits<today.LibsqlError, first.LibsqlError>,
  Fits<today.LibsqlBatchError, first.LibsqlBatchError>,
  Fits<typeof today.open, typeof first.open>,
  Fits<typeof today.LibsqlError, typeof first.LibsqlError>,
  Fits<typeof today.LibsqlBatchError, typeof first.LibsqlBatchError>,
];

/** The same for the second release. */
export type TakenBySecond = [
  Fits<second.OpenConfig, today.OpenConfig>,
  Fits<second.StorageNodeAddress, today.StorageNodeAddress>,
  Fits<second.VolumeOptions, today.VolumeOptions>,
  Fits<keyof second.OpenTls, keyof today.OpenTls>,
  Fits<keyof second.OpenBackup, keyof NonNullable<today.OpenConfig['backup']>>,
  Fits<keyof second.OpenConfig, keyof today.OpenConfig>,
  Fits<keyof second.StorageNodeAddress, keyof today.StorageNodeAddress>,
  Fits<keyof second.VolumeOptions, keyof today.VolumeOptions>,
  Fits<second.InStatement, today.InStatement>,
  Fits<second.InArgs, today.InArgs>,
  Fits<second.InValue, today.InValue>,
  Fits<second.IntMode, today.IntMode>,
  Fits<second.TransactionMode, today.TransactionMode>,
];

export type GivenBySecond = [
  Fits<today.Client, second.Client>,
  Fits<today.Transaction, second.Transaction>,
  Fits<today.ResultSet, second.ResultSet>,
  Fits<today.Row, second.Row>,
  Fits<today.Value, second.Value>,
  Fits<today.LibsqlError, second.LibsqlError>,
  Fits<today.LibsqlBatchError, second.LibsqlBatchError>,
  Fits<typeof today.open, typeof second.open>,
  Fits<typeof today.LibsqlError, typeof second.LibsqlError>,
  Fits<typeof today.LibsqlBatchError, typeof second.LibsqlBatchError>,
];

/** The same for the third release. */
export type TakenByThird = [
  Fits<third.OpenConfig, today.OpenConfig>,
  Fits<third.StorageNodeAddress, today.StorageNodeAddress>,
  Fits<third.VolumeOptions, today.VolumeOptions>,
  Fits<keyof third.OpenTls, keyof today.OpenTls>,
  Fits<keyof third.OpenBackup, keyof NonNullable<today.OpenConfig['backup']>>,
  Fits<keyof third.OpenConfig, keyof today.OpenConfig>,
  Fits<keyof third.StorageNodeAddress, keyof today.StorageNodeAddress>,
  Fits<keyof third.VolumeOptions, keyof today.VolumeOptions>,
  Fits<third.OpenModel, today.OpenModel>,
  Fits<third.ChangesOptions, today.ChangesOptions>,
  Fits<third.ConcurrentOptions, today.ConcurrentOptions>,
  Fits<keyof third.OpenModel, keyof today.OpenModel>,
  Fits<keyof third.ChangesOptions, keyof today.ChangesOptions>,
  Fits<keyof third.ConcurrentOptions, keyof today.ConcurrentOptions>,
  Fits<third.InStatement, today.InStatement>,
  Fits<third.InArgs, today.InArgs>,
  Fits<third.InValue, today.InValue>,
  Fits<third.IntMode, today.IntMode>,
  Fits<third.TransactionMode, today.TransactionMode>,
];

export type GivenByThird = [
  Fits<today.Client, third.Client>,
  Fits<today.Transaction, third.Transaction>,
  Fits<today.ResultSet, third.ResultSet>,
  Fits<today.Row, third.Row>,
  Fits<today.Value, third.Value>,
  Fits<today.LibsqlError, third.LibsqlError>,
  Fits<today.LibsqlBatchError, third.LibsqlBatchError>,
  Fits<today.ChangeEvent, third.ChangeEvent>,
  Fits<typeof today.isConflict, typeof third.isConflict>,
  Fits<typeof today.retryOnConflict, typeof third.retryOnConflict>,
  Fits<typeof today.concurrentTransaction, typeof third.concurrentTransaction>,
  Fits<typeof today.open, typeof third.open>,
  Fits<typeof today.LibsqlError, typeof third.LibsqlError>,
  Fits<typeof today.LibsqlBatchError, typeof third.LibsqlBatchError>,
];

/** The same for the fourth release. */
export type TakenByFourth = [
  Fits<fourth.OpenConfig, today.OpenConfig>,
  Fits<fourth.StorageNodeAddress, today.StorageNodeAddress>,
  Fits<fourth.VolumeOptions, today.VolumeOptions>,
  Fits<keyof fourth.OpenTls, keyof today.OpenTls>,
  Fits<keyof fourth.OpenBackup, keyof NonNullable<today.OpenConfig['backup']>>,
  Fits<keyof fourth.OpenConfig, keyof today.OpenConfig>,
  Fits<keyof fourth.StorageNodeAddress, keyof today.StorageNodeAddress>,
  Fits<keyof fourth.VolumeOptions, keyof today.VolumeOptions>,
  Fits<fourth.OpenModel, today.OpenModel>,
  Fits<fourth.ChangesOptions, today.ChangesOptions>,
  Fits<fourth.ConcurrentOptions, today.ConcurrentOptions>,
  Fits<keyof fourth.OpenModel, keyof today.OpenModel>,
  Fits<keyof fourth.ChangesOptions, keyof today.ChangesOptions>,
  Fits<keyof fourth.ConcurrentOptions, keyof today.ConcurrentOptions>,
  Fits<fourth.InStatement, today.InStatement>,
  Fits<fourth.InArgs, today.InArgs>,
  Fits<fourth.InValue, today.InValue>,
  Fits<fourth.IntMode, today.IntMode>,
  Fits<fourth.TransactionMode, today.TransactionMode>,
];

export type GivenByFourth = [
  Fits<today.Client, fourth.Client>,
  Fits<today.Transaction, fourth.Transaction>,
  Fits<today.ResultSet, fourth.ResultSet>,
  Fits<today.Row, fourth.Row>,
  Fits<today.Value, fourth.Value>,
  Fits<today.LibsqlError, fourth.LibsqlError>,
  Fits<today.LibsqlBatchError, fourth.LibsqlBatchError>,
  Fits<today.ChangeEvent, fourth.ChangeEvent>,
  Fits<typeof today.isConflict, typeof fourth.isConflict>,
  Fits<typeof today.retryOnConflict, typeof fourth.retryOnConflict>,
  Fits<typeof today.concurrentTransaction, typeof fourth.concurrentTransaction>,
  Fits<typeof today.open, typeof fourth.open>,
  Fits<typeof today.LibsqlError, typeof fourth.LibsqlError>,
  Fits<typeof today.LibsqlBatchError, typeof fourth.LibsqlBatchError>,
];

/** The same for the fifth release. */
export type TakenByFifth = [
  Fits<fifth.OpenConfig, today.OpenConfig>,
  Fits<fifth.StorageNodeAddress, today.StorageNodeAddress>,
  Fits<fifth.VolumeOptions, today.VolumeOptions>,
  Fits<keyof fifth.OpenTls, keyof today.OpenTls>,
  Fits<keyof fifth.OpenBackup, keyof NonNullable<today.OpenConfig['backup']>>,
  Fits<keyof fifth.OpenConfig, keyof today.OpenConfig>,
  Fits<keyof fifth.StorageNodeAddress, keyof today.StorageNodeAddress>,
  Fits<keyof fifth.VolumeOptions, keyof today.VolumeOptions>,
  Fits<fifth.OpenModel, today.OpenModel>,
  Fits<fifth.ChangesOptions, today.ChangesOptions>,
  Fits<fifth.ConcurrentOptions, today.ConcurrentOptions>,
  Fits<keyof fifth.OpenModel, keyof today.OpenModel>,
  Fits<keyof fifth.ChangesOptions, keyof today.ChangesOptions>,
  Fits<keyof fifth.ConcurrentOptions, keyof today.ConcurrentOptions>,
  Fits<fifth.MigrateOptions, today.MigrateOptions>,
  Fits<keyof fifth.MigrateOptions, keyof today.MigrateOptions>,
  Fits<fifth.InStatement, today.InStatement>,
  Fits<fifth.InArgs, today.InArgs>,
  Fits<fifth.InValue, today.InValue>,
  Fits<fifth.IntMode, today.IntMode>,
  Fits<fifth.TransactionMode, today.TransactionMode>,
];

export type GivenByFifth = [
  Fits<today.Client, fifth.Client>,
  Fits<today.Transaction, fifth.Transaction>,
  Fits<today.ResultSet, fifth.ResultSet>,
  Fits<today.Row, fifth.Row>,
  Fits<today.Value, fifth.Value>,
  Fits<today.LibsqlError, fifth.LibsqlError>,
  Fits<today.LibsqlBatchError, fifth.LibsqlBatchError>,
  Fits<today.ChangeEvent, fifth.ChangeEvent>,
  Fits<typeof today.isConflict, typeof fifth.isConflict>,
  Fits<typeof today.retryOnConflict, typeof fifth.retryOnConflict>,
  Fits<typeof today.concurrentTransaction, typeof fifth.concurrentTransaction>,
  Fits<typeof today.migrate, typeof fifth.migrate>,
  Fits<typeof today.open, typeof fifth.open>,
  Fits<typeof today.LibsqlError, typeof fifth.LibsqlError>,
  Fits<typeof today.LibsqlBatchError, typeof fifth.LibsqlBatchError>,
];

/** The same for the sixth release. */
export type TakenBySixth = [
  Fits<sixth.OpenConfig, today.OpenConfig>,
  Fits<sixth.StorageNodeAddress, today.StorageNodeAddress>,
  Fits<sixth.VolumeOptions, today.VolumeOptions>,
  Fits<keyof sixth.OpenTls, keyof today.OpenTls>,
  Fits<keyof sixth.OpenBackup, keyof NonNullable<today.OpenConfig['backup']>>,
  Fits<keyof sixth.OpenConfig, keyof today.OpenConfig>,
  Fits<keyof sixth.StorageNodeAddress, keyof today.StorageNodeAddress>,
  Fits<keyof sixth.VolumeOptions, keyof today.VolumeOptions>,
  Fits<sixth.OpenModel, today.OpenModel>,
  Fits<sixth.ChangesOptions, today.ChangesOptions>,
  Fits<sixth.ConcurrentOptions, today.ConcurrentOptions>,
  Fits<keyof sixth.OpenModel, keyof today.OpenModel>,
  Fits<keyof sixth.ChangesOptions, keyof today.ChangesOptions>,
  Fits<keyof sixth.ConcurrentOptions, keyof today.ConcurrentOptions>,
  Fits<sixth.MigrateOptions, today.MigrateOptions>,
  Fits<keyof sixth.MigrateOptions, keyof today.MigrateOptions>,
  Fits<sixth.InStatement, today.InStatement>,
  Fits<sixth.InArgs, today.InArgs>,
  Fits<sixth.InValue, today.InValue>,
  Fits<sixth.IntMode, today.IntMode>,
  Fits<sixth.TransactionMode, today.TransactionMode>,
];

export type GivenBySixth = [
  Fits<today.Client, sixth.Client>,
  Fits<today.Transaction, sixth.Transaction>,
  Fits<today.ResultSet, sixth.ResultSet>,
  Fits<today.Row, sixth.Row>,
  Fits<today.Value, sixth.Value>,
  Fits<today.LibsqlError, sixth.LibsqlError>,
  Fits<today.LibsqlBatchError, sixth.LibsqlBatchError>,
  Fits<today.ChangeEvent, sixth.ChangeEvent>,
  Fits<typeof today.isConflict, typeof sixth.isConflict>,
  Fits<typeof today.retryOnConflict, typeof sixth.retryOnConflict>,
  Fits<typeof today.concurrentTransaction, typeof sixth.concurrentTransaction>,
  Fits<typeof today.migrate, typeof sixth.migrate>,
  Fits<typeof today.open, typeof sixth.open>,
  Fits<typeof today.LibsqlError, typeof sixth.LibsqlError>,
  Fits<typeof today.LibsqlBatchError, typeof sixth.LibsqlBatchError>,
];
