import type { StepState } from '../../blocks/saga/inspect.ts'

/** The stored message that a step named `told N` has received. */
interface Told {
  readonly url?: string
  readonly service?: string
  readonly place?: number | string
  readonly decision?: string
}

/**
 * Explains the steps of a reservation, by step name. The names themselves must stay, because they are stored and
 * `dure saga skip` takes them. `steps` must have their results.
 */
export function reservationNotes(steps: readonly StepState[]): Map<string, string> {
  const notes = new Map<string, string>()
  for (const [index, { name, result }] of steps.entries()) {
    const { url, service, place = index + 1, decision } = (result ?? {}) as Told
    if (decision !== undefined) notes.set(name, `the decision is to ${decision}`)
    if (url === undefined) continue
    const participant = service === undefined ? url : `${url} of the service ${service}`
    notes.set(name, `records the try at ${participant}`)
    for (const phase of ['confirm', 'cancel', 'give back'])
      notes.set(`${phase} ${place}`, `at ${participant}`)
  }
  return notes
}
