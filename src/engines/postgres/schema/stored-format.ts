import { text } from '../../../foundation/bytes.ts'
import { SESSION_FIRST_BYTES, SESSIONS } from '../../../ports/key-value/count-sessions.ts'
import { restoredKey } from '../../../ports/key-value/restore-markers.ts'
import { STORE_FORMAT, type StoredFormat, UNNUMBERED_FORMAT } from '../../../ports/key-value/store-format.ts'
import { bytesSql } from './change-marks.ts'

/** The value of `state.format` that stands for `UNNUMBERED_FORMAT`. */
const FIRST_VALUE = 1

/** Decodes `state.format`. */
export const storedFormatOf = (value: number): StoredFormat => ({
  format: value === FIRST_VALUE ? UNNUMBERED_FORMAT : Math.abs(value),
  isMigrating: value < 0,
})

/** Encodes `state.format`. It never yields `FIRST_VALUE`, whose clients these routines do not serve. */
export const formatValueOf = ({ format, isMigrating }: StoredFormat): number =>
  isMigrating ? -format : format

/** An SQL condition on the row of `state`. */
export const NEEDS_MIGRATION = `format between ${FIRST_VALUE} and ${STORE_FORMAT - 1} or format between ${1 - STORE_FORMAT} and -1`

/** A query for the number of sessions whose lease has not expired. It works on the tables of every format. */
export const countSessionsSql = (schema: string): string =>
  `select count(*) from ${schema}.entry join ${schema}.lease on lease.id = entry.lease
    where key > ${bytesSql(SESSIONS)} and key < ${bytesSql(SESSIONS)} || decode('ff', 'hex') and key <> ${bytesSql(text(restoredKey))}
      and get_byte(value || decode('00', 'hex'), 0) in (${SESSION_FIRST_BYTES.join(', ')}) and lease.due > clock_timestamp()`
