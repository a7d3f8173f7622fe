"""The provider answers a length query for a part of a cipher's input without processing that part."""

import pytest

from e2e.support.cryptoki import Buffer, Mechanism


@pytest.mark.long
@pytest.mark.cluster(nodes=1)
def test_length_covers_input_that_was_held_back(cluster):
    with cluster.application() as session:
        key, plaintext = session.aes(TOKEN=False), bytes(range(250)) * 400
        how = Mechanism("AES_GCM", (bytes(12), 12, 96, None, 0, 128))
        session("C_EncryptInit", how, key)
        ciphertext = session("C_Encrypt", plaintext, Buffer(len(plaintext) + 16))
        session("C_DecryptInit", how, key)
        assert session("C_DecryptUpdate", ciphertext[:-16], Buffer(len(ciphertext))) == b""
        # An HSM could now return all of it.
        bound = session("C_DecryptUpdate", ciphertext[-16:], Buffer(None))
        assert bound >= len(plaintext)
        output = session("C_DecryptUpdate", ciphertext[-16:], Buffer(bound))
        assert output + session("C_DecryptFinal", Buffer(session("C_DecryptFinal", Buffer(None)))) == plaintext
