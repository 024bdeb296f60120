const TIMEOUT_MS = 2_000

/** Whether anything comes back in time, whatever its status: a process that is paused takes connections and says nothing. */
export async function isResponding(url: string, ended: AbortSignal): Promise<boolean> {
  try {
    const signal = AbortSignal.any([ended, AbortSignal.timeout(TIMEOUT_MS)])
    const response = await fetch(url, { signal, redirect: 'manual' })
    await response.body?.cancel()
    return true
  } catch {
    return false
  }
}
