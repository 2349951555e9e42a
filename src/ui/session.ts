/** What outlives a view, but not a logout. A session shares nothing with the next one, and is held only in memory. */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Page } from './address.ts';
import type { EventLog } from './event-log.ts';
import { History } from './history.ts';

export interface Login {
  readonly user: string;
  readonly token: string;
}

export interface Session {
  readonly login: Login | undefined;
  /** Shows the login page, with `reason`. */
  readonly end: (reason: string) => void;
  /** The latest address of each page, to which its tab leads back. */
  readonly tabs: Map<Page, string>;
  readonly usageHistory: History;
  /** The events of the latest watch. */
  watched?: EventLog | undefined;
}

export function newSession(login: Login | undefined, end: Session['end']): Session {
  return { login, end, tabs: new Map(), usageHistory: new History() };
}

export const SessionContext = createContext<Session | undefined>(undefined);

export function useSession(): Session {
  return useContext(SessionContext) as Session;
}
