/** A large file piece by piece, for whoever takes it over a connection. */
import type { Clock } from '../ports/clock.ts';

/** `read` fills what it is given from that position on. Each piece has a buffer of its own. Others have their turn in between. */
export async function* fileChunks(
  read: (into: Uint8Array, position: number) => void,
  sizeBytes: number,
  pieceBytes: number,
  clock: Clock,
  piecesPerTurn = 1,
): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < sizeBytes; at += pieceBytes) {
    const piece = new Uint8Array(Math.min(pieceBytes, sizeBytes - at));
    read(piece, at);
    yield piece;
    if ((at / pieceBytes + 1) % piecesPerTurn === 0) await new Promise<void>((resolve) => clock.soon(resolve));
  }
}
