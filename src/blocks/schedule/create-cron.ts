import { Cron } from 'croner'

/** It has a file of its own, so that the package loads the parser only for a program that has a cron expression. */
export const createCron = (pattern: string, timezone: string): Cron => new Cron(pattern, { timezone })
