"""Columns that are encrypted in the client, for any driver. `docs/guides/encrypted-columns.md` has the format, which JavaScript shares."""

import hmac
import os
from collections.abc import Mapping

try:
    from cryptography.exceptions import InvalidTag
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM
    from cryptography.hazmat.primitives.hashes import SHA256
    from cryptography.hazmat.primitives.kdf.hkdf import HKDF
except ImportError as error:
    raise ImportError('encrypted columns need the package "cryptography": pip install "orrerydb[encryption]"') from error

__all__ = ["ColumnCipher", "DecryptionError", "Keyring", "UnknownKeyError", "generate_key"]

Binary = bytes | bytearray | memoryview

PLAIN, SEARCHABLE = 1, 2
KEY_BYTES, PREFIX_BYTES, HASH_BYTES, NONCE_BYTES, TAG_BYTES = 32, 5, 16, 12, 16
TOKEN_BYTES = PREFIX_BYTES + HASH_BYTES


class DecryptionError(ValueError):
    """The value was changed, or belongs to another key, column or context."""


class UnknownKeyError(DecryptionError):
    """The keyring lacks the value's key."""


def generate_key() -> bytes:
    return os.urandom(KEY_BYTES)


class Keyring:
    """Keys by their ids. All decrypt; `current`, by default the highest id, encrypts."""

    def __init__(self, keys: Mapping[int, Binary], *, current: int | None = None) -> None:
        self._keys = {key_id: _binary(key) for key_id, key in keys.items()}
        if not all(isinstance(key_id, int) and 0 <= key_id < 1 << 32 for key_id in keys):
            raise ValueError("a key's id is an integer from 0 to 4294967295")
        if any(len(key) != KEY_BYTES for key in self._keys.values()):
            raise ValueError(f"a key has {KEY_BYTES} bytes")
        self._current = max(keys, default=0) if current is None else current
        if self._current not in keys:
            raise ValueError("the keyring lacks its current key")

    def column(self, name: str, *, searchable: bool = False) -> "ColumnCipher":
        """The cipher of one column. Its keys are derived from `name`, so that must stay the same if the column is renamed."""
        return ColumnCipher(self._keys, self._current, name, searchable)


class ColumnCipher:
    """Made by `Keyring.column`. A `context`, such as the row's id, is not stored and must be the same to decrypt."""

    def __init__(self, keys: Mapping[int, bytes], current: int, name: str, searchable: bool) -> None:
        if not 0 < len(name.encode()) <= 256:
            raise ValueError("a column's name has from 1 to 256 bytes")
        self.name, self.searchable, self._current = name, searchable, current
        self._ciphers = {key_id: AESGCM(_derive(key, "encrypt", name)) for key_id, key in keys.items()}
        self._search_keys = {key_id: _derive(key, "search", name) for key_id, key in sorted(keys.items())}

    @property
    def prefix(self) -> bytes:
        """The first five bytes of each value that needs no rotation."""
        return self._prefix(self._current)

    def encrypt(self, value: str | Binary, context: str | Binary = b"") -> bytes:
        plaintext, nonce = _encoded(value), os.urandom(NONCE_BYTES)
        header = self._token(self._current, plaintext) if self.searchable else self.prefix
        return header + nonce + self._ciphers[self._current].encrypt(nonce, plaintext, header + _encoded(context))

    def decrypt(self, envelope: Binary, context: str | Binary = b"") -> bytes:
        data = _binary(envelope)
        start = {PLAIN: PREFIX_BYTES, SEARCHABLE: TOKEN_BYTES}.get(data[0]) if data else None
        if start is None or len(data) < start + NONCE_BYTES + TAG_BYTES:
            raise DecryptionError(f"a value of {self.name} is not encrypted in a known format")
        key_id, end = int.from_bytes(data[1:PREFIX_BYTES], "big"), start + NONCE_BYTES
        if key_id not in self._ciphers:
            raise UnknownKeyError(f"a value of {self.name} needs key {key_id}")
        try:
            return self._ciphers[key_id].decrypt(data[start:end], data[end:], data[:start] + _encoded(context))
        except InvalidTag:
            raise DecryptionError(f"a value of {self.name} was changed, or belongs to another key, column or context") from None

    def decrypt_text(self, envelope: Binary, context: str | Binary = b"") -> str:
        return self.decrypt(envelope, context).decode()

    def rotate(self, envelope: Binary, context: str | Binary = b"") -> bytes:
        """The same value under the current key."""
        return self.encrypt(self.decrypt(envelope, context), context)

    def search_tokens(self, value: str | Binary) -> list[bytes]:
        """What `substr(column, 1, 21)` is for this value, under each key."""
        if not self.searchable:
            raise TypeError(f"{self.name} is not searchable")
        return [self._token(key_id, _encoded(value)) for key_id in self._search_keys]

    def _prefix(self, key_id: int) -> bytes:
        return bytes([SEARCHABLE if self.searchable else PLAIN]) + key_id.to_bytes(4, "big")

    def _token(self, key_id: int, plaintext: bytes) -> bytes:
        return self._prefix(key_id) + hmac.digest(self._search_keys[key_id], plaintext, "sha256")[:HASH_BYTES]


def _derive(key: bytes, purpose: str, name: str) -> bytes:
    return HKDF(SHA256(), KEY_BYTES, salt=None, info=f"orrery column 1 {purpose} {name}".encode()).derive(key)


def _binary(value: Binary) -> bytes:
    # `bytes` alone would turn a number into so many zeros.
    return bytes(memoryview(value))


def _encoded(value: str | Binary) -> bytes:
    return value.encode() if isinstance(value, str) else _binary(value)
