import type { Pool } from 'mysql2/promise'
import { driverError } from '../../../foundation/driver-error.ts'
import { preferTls } from './prefer-tls.ts'

const CONNECT_MS = 5_000

export async function openPool(uri: string): Promise<Pool> {
  const { createPool } = await import('mysql2/promise').catch((cause: unknown) => {
    throw driverError(
      'mysql2',
      cause,
      'databases on MariaDB or MySQL need the package mysql2: npm install mysql2',
    )
  })
  // With `supportBigNumbers`, a number that is too large for JavaScript is returned as a string. `trace` is off because
  // it would capture a stack trace for every statement, in case it fails.
  return createPool({
    uri,
    ...preferTls(uri),
    connectionLimit: 4,
    connectTimeout: CONNECT_MS,
    supportBigNumbers: true,
    trace: false,
  })
}
