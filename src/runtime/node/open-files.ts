/** Limits on incoming connections to one port. */
export interface ConnectionLimits {
  readonly clients: number
  /**
   * The number of extra connections accepted above the `clients` limit, so that cluster members can still connect and
   * excess clients can be sent a refusal.
   */
  readonly others: number
}

/** File descriptors reserved for the log, the tables and connections to members. A node starts with about 50. */
const RESERVED_MIN = 80
const RESERVED_MAX = 512
/** The open file limit to assume if the system reports none, as on Windows. */
const UNLIMITED = 65_536

/**
 * Computes the connection limits for each of a node's two ports, from the open file limit minus a reserve for the node
 * itself. Without limits, clients could use up all file descriptors, and the node would exit on failing to open its
 * next log file.
 */
export function connectionLimits(openFilesMax = readOpenFilesMax()): ConnectionLimits {
  const reserved = Math.min(Math.max(Math.floor(openFilesMax / 4), RESERVED_MIN), RESERVED_MAX)
  return {
    clients: Math.max(Math.floor((openFilesMax - reserved) / 2), 4),
    others: Math.floor(reserved / 10),
  }
}

/** Returns the process's open file limit (`ulimit -n`), which Node raises to the hard limit when it starts. */
function readOpenFilesMax(): number {
  const { userLimits } = process.report.getReport() as unknown as {
    readonly userLimits?: { readonly open_files?: { readonly soft: number | 'unlimited' } }
  }
  const soft = userLimits?.open_files?.soft
  return typeof soft === 'number' ? soft : UNLIMITED
}
