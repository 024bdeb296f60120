import { DureError } from '../../../foundation/errors.ts'

/**
 * A command whose format, kind or operation is unknown, because a newer version wrote it. Unlike a malformed
 * command it must not be skipped, because other nodes apply it.
 */
export class UnknownCommandError extends DureError {
  constructor(
    what: 'format' | 'kind' | 'operation' | 'protocol version' | 'store format',
    found: number,
    offset: number,
  ) {
    super(
      'protocol',
      `a command has the ${what} ${found} (at offset ${offset}), which this version of Dure does not know: a newer version wrote it`,
    )
  }
}
