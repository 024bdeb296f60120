import { DureError } from '../../../foundation/errors.ts'

/** Explains why a port could not be opened, and what to do. */
export function listenError(address: string, cause: NodeJS.ErrnoException): DureError {
  switch (cause.code) {
    case 'EADDRINUSE':
      return new DureError(
        'unavailable',
        `cannot listen on ${address}: another process is using this port; stop it or choose another port`,
        { cause },
      )
    case 'EACCES':
      return new DureError(
        'invalid',
        `cannot listen on ${address}: this process has no permission to use that port`,
        {
          cause,
        },
      )
    case 'EADDRNOTAVAIL':
    case 'ENOTFOUND':
      // The address may still come, but this code and the exit code 64 that follows from it are released.
      return new DureError(
        'invalid',
        `cannot listen on ${address}: this machine has no such address; correct it, or start again once the network is up`,
        { cause },
      )
    default:
      return new DureError('unavailable', `cannot listen on ${address}: ${cause.message}`, { cause })
  }
}
