import { DureError } from '../../../foundation/errors.ts'

/** Ends a member whose consumer group no longer exists. Its code is `closed`. */
export class GroupRemovedError extends DureError {}
