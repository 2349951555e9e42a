/**
 * The library that generates certificates. It is large, so import this module lazily. It requires reflect-metadata to
 * be loaded first.
 */
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';

export { x509 };
