import type { DeclaredSchedule, ScheduleSummary } from '../../../../server/api/blocks/schedule-routes.ts'
import type { Page } from '../shell/api.ts'
import { address } from '../shell/location.ts'
import { usePage } from '../shell/table.tsx'

/** A function that is scheduled with `dure.schedule`, or a job that is scheduled in its `queue`. */
export type Schedule = DeclaredSchedule | ScheduleSummary

interface Schedules {
  readonly page: Page<Schedule> | undefined
  /** If only one of the two routes fails, `page` still has the schedules of the other. */
  readonly error: string | undefined
}

/** Polls the two routes of schedules as one list. Its cursor holds the cursor of each route that has more pages. */
export function useSchedules(): Schedules {
  const { cursor } = address.value.query
  const cursors = Object.fromEntries(new URLSearchParams(cursor))
  const routes = Object.entries({
    declared: usePage<Schedule>('/v1/declared-schedules', { cursor: cursors.declared }),
    stored: usePage<Schedule>('/v1/schedules', { cursor: cursors.stored }),
  }).filter(([name]) => cursor === undefined || name in cursors)
  const items: Schedule[] = []
  const next = new URLSearchParams()
  let error: string | undefined
  for (const [name, route] of routes) {
    error ??= route.error
    items.push(...(route.found?.items ?? []))
    if (route.found?.next != null) next.set(name, route.found.next)
  }
  // The list is known to be empty only if both routes say so.
  const isKnown = items.length > 0 || routes.every(([, { found }]) => found !== undefined)
  return { page: isKnown ? { items, next: next.toString() || undefined } : undefined, error }
}
