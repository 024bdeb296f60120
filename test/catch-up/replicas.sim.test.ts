import { sweep } from './sweep.ts'

sweep(/^replica, /)
