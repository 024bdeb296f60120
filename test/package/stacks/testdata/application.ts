// What the three servers share. The stack tests copy this file and one server into an empty project.
import { currentCall, open } from 'dure'
import { postgres } from 'dure/engines/postgres'

const url = process.env.DATABASE_URL!
export const dure = await open({ engine: postgres({ url }) })
export const limiter = dure.limiter('searches', { count: 1, perMs: 3_600_000 })
export const seats = dure.keyspace<string>('seats')
export const audited: string[] = []

const { pool } = dure.databases({ primary: url, replicas: [] })
await pool.query('create table notes (text text)')
export const addNote = (text: string) => pool.query('insert into notes values ($1)', [text])

let charges = 0
export const charge = (amount: number) => ({
  number: ++charges,
  amount,
  hasKey: currentCall()?.idempotencyKey !== undefined,
})

export const state = async () => ({ audited, seat: (await seats.get('a1')).value })
