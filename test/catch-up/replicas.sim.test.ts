import { sweep } from './sweep.ts'

// A new node of an ordinary or split keyspace is left to `run.ts`: it becomes a voter while it is still far behind.
sweep(/^replica, (?!(ordinary|split), new)/)
