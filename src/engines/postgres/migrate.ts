import { Call } from '../core/call.ts'
import { Connections } from './connections.ts'
import { checkOptions, checkSchemaName } from './options.ts'
import { grantsSql } from './schema/grants.ts'
import { migrationScript } from './schema/migration.ts'
import { REVISION } from './schema/schema-sql.ts'

interface Target {
  readonly schema: string
  /** A role that is granted the privileges to use the store. */
  readonly role: string | undefined
}

/** The script that creates or upgrades the schema. */
export function migrationSql({ schema, role }: Target): string {
  checkSchemaName(schema)
  return migrationScript(schema, role)
}

/**
 * Creates or upgrades the schema, as a store otherwise does on first use. Returns the schema revision before and after;
 * `before` is 0 if the schema did not exist.
 */
export async function applyMigration(
  url: string,
  { schema, role }: Target,
  timeoutMs: number,
): Promise<{ readonly before: number; readonly revision: number }> {
  checkOptions({ url, schema })
  const connections = await Connections.open({ url, schema })
  try {
    const call = new Call(timeoutMs, 'PostgreSQL did not respond')
    const before = await connections.prepare(call)
    if (role !== undefined) await connections.query(call, { text: grantsSql(schema, role) })
    return { before, revision: Math.max(before, REVISION) }
  } finally {
    await connections.close()
  }
}
