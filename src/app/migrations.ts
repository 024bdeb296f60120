import type { Migration } from '../blocks/core/migration.ts'
import { jobsMigration } from '../blocks/queue/migration.ts'
import { sagasMigration } from '../blocks/saga/migration.ts'
import { groupsMigration } from '../blocks/topic/migration.ts'

/** The migrations of all formats, in the order in which they run. */
export const migrations: readonly Migration[] = [jobsMigration, sagasMigration, groupsMigration]
